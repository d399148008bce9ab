package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// spreader connects a command that moves many records.
type spreader struct {
	nodes
	notes       io.Writer
	connections int           // to keep to each node
	giveUp      time.Duration // how long to wait for a cluster that does not answer
	bucket      string        // one that the user may read, if known
	options     client.Options
}

// connect returns a client that spreads requests over the nodes given, or over the live members that answer here. It also
// returns the id of their cluster.
func (l spreader) connect(ctx context.Context) (*client.Client, string, error) {
	urls, err := l.urls(ctx)
	if err != nil {
		return nil, "", err
	}
	trust, err := l.trust()
	if err != nil {
		return nil, "", err
	}
	transport := newTransport(trust)
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 0, l.connections
	var connected atomic.Bool
	var failures atomic.Int64
	opt := l.options
	opt.HTTPClient = &http.Client{Transport: transport}
	opt.MaxCalls = -1 // the command bounds its own requests
	opt.OnRetry = func(err error) {
		switch {
		case !connected.Load() && failures.Add(1) == int64(len(urls)):
			fmt.Fprintf(l.notes, "the cluster does not answer yet: %s\n", oneLine(plain(err).Error()))
		case connected.Load() && l.options.OnRetry != nil:
			l.options.OnRetry(err)
		}
	}
	c, err := l.client(urls, opt)
	if err != nil {
		return nil, "", err
	}
	id, err := l.clusterID(ctx, c, urls)
	connected.Store(true)
	return c, id, err
}

// awaitID asks for the cluster's id until a node gives a lasting answer, or ctx ends.
func awaitID(ctx context.Context, c *client.Client) (string, error) {
	var last error
	for {
		id, err := c.ClusterID(ctx)
		if ctx.Err() != nil {
			return id, cmp.Or(last, err)
		}
		if err == nil || !unavailable(err) {
			return id, err
		}
		last = err
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// unavailable reports whether err says that no node serves at the moment.
func unavailable(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Retryable || p.Status == http.StatusTooManyRequests || p.Status >= http.StatusBadGateway && p.Status <= http.StatusGatewayTimeout
	}
	_, failed := errors.AsType[net.Error](err)
	return failed || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// clusterID waits for the cluster to answer, and returns its id. If a proxy hides that, the URLs stand for it.
func (l spreader) clusterID(ctx context.Context, c *client.Client, urls []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, l.giveUp)
	defer cancel()
	id, err := awaitID(ctx, c)
	refused, ok := errors.AsType[*client.Problem](err)
	if ok && refused.Status == http.StatusForbidden { // a user of some buckets
		if id, err := c.Bucket(l.bucket).ClusterID(ctx); err == nil {
			return id, nil
		}
	}
	switch {
	case ok && refused.Status >= 400 && refused.Status < 500: // a proxy that shows keys alone
		var names []string
		for _, u := range urls {
			if strings.Contains(u, "@") {
				u = withoutCredentials(u)
			}
			names = append(names, u)
		}
		return strings.Join(names, " "), nil
	case ctx.Err() == context.DeadlineExceeded:
		err = fmt.Errorf("no answer within %s: %w", l.giveUp, err)
	}
	return id, plain(err)
}

// urls are the nodes given, or the live members of one region that answer here.
func (l spreader) urls(ctx context.Context) ([]string, error) {
	if len(l.URL) > 0 {
		return l.URL, nil
	}
	first, err := l.nodes.connect(ctx, client.Options{Tries: 3})
	if err != nil {
		return nil, err
	}
	defer first.Close()
	members, err := first.Members(ctx)
	if err != nil {
		return nil, plain(err)
	}
	region, err := first.Region(ctx)
	if err != nil {
		return nil, plain(err)
	}
	urls := make([]string, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if region != "" && m.Region != region { // local reads and writes meet only within a region
			continue
		}
		asking.Go(func() {
			// A member's address may be of a network that this machine is not in.
			if u := m.BaseURL(); m.Alive && u != "" && l.mayTell(u) && l.admittedAt(ctx, u) {
				urls[i] = u
			}
		})
	}
	asking.Wait()
	if urls = slices.DeleteFunc(urls, func(u string) bool { return u == "" }); len(urls) == 0 {
		urls = first.Endpoints()
	}
	return urls, nil
}

// admittedAt reports whether the member at u answers, and does not ask for credentials. The operator's credential is not sent to
// another machine by plain HTTP, so a command that relies on it must leave such members out.
func (l spreader) admittedAt(ctx context.Context, u string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	c, err := l.member(u, client.Options{Tries: 1})
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = c.Members(ctx)
	refused, answered := errors.AsType[*client.Problem](err)
	return err == nil || answered && refused.Status != http.StatusUnauthorized
}
