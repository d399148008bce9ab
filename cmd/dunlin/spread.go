package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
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
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 0, l.connections
	transport.ResponseHeaderTimeout = 70 * time.Second // a node that is not frozen answers within 60 s
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(true) // as package client does
	urls, err := l.urls(ctx)
	if err == nil {
		transport.TLSClientConfig, err = l.trust()
	}
	if err != nil {
		return nil, "", err
	}
	opt := l.options
	opt.HTTPClient = &http.Client{Transport: transport}
	c, err := l.client(urls, opt)
	if err != nil {
		return nil, "", err
	}
	id, err := l.clusterID(ctx, urls, opt)
	return c, id, err
}

// clusterID waits for the cluster to answer, and returns its id. If a proxy hides that, the URLs stand for it.
func (l spreader) clusterID(ctx context.Context, urls []string, opt client.Options) (string, error) {
	var once sync.Once
	opt.Tries = 1 << 20 // bounded by giveUp
	opt.OnRetry = func(err error) {
		once.Do(func() { fmt.Fprintf(l.notes, "the cluster does not answer yet: %s\n", oneLine(plain(err).Error())) })
	}
	c, err := l.client(urls, opt)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, l.giveUp)
	defer cancel()
	id, err := c.ClusterID(ctx)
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
	ctx, cancel := context.WithTimeout(ctx, 2*probeTimeout)
	defer cancel()
	members, err := first.Members(ctx)
	if err != nil {
		return nil, plain(err)
	}
	region, err := first.Region(ctx)
	if err != nil {
		return nil, plain(err)
	}
	var urls []string
	for _, m := range members {
		if region != "" && m.Region != region { // local reads and writes meet only within a region
			continue
		}
		// A member's address may be of a network that this machine is not in.
		if u := m.BaseURL(); m.Alive && u != "" && l.mayTell(u) && l.answersAt(ctx, u) {
			urls = append(urls, u)
		}
	}
	if len(urls) == 0 {
		urls = first.Endpoints()
	}
	return urls, nil
}
