package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/dunlindb/dunlin/client"
)

// connect returns a client that spreads writes over the nodes given, or over
// the live members that answer here; and the id of their cluster.
func (l *loader) connect(ctx context.Context) (*client.Client, string, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 0, 4*l.cmd.Concurrency // single requests may stand in for a batch
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(true) // as package client does
	urls, err := l.urls(ctx)
	if err == nil {
		transport.TLSClientConfig, err = l.cmd.trust()
	}
	if err != nil {
		return nil, "", err
	}
	opt := client.Options{UserAgent: "dunlin-load", HTTPClient: &http.Client{Transport: transport}, OnRetry: func(error) { l.retried.Add(1) }}
	c, err := l.cmd.client(urls, opt)
	if err != nil {
		return nil, "", err
	}
	id, err := l.clusterID(ctx, urls, opt)
	return c, id, err
}

// clusterID waits for the cluster to answer, and returns its id. If a proxy hides that, the URLs stand for it.
func (l *loader) clusterID(ctx context.Context, urls []string, opt client.Options) (string, error) {
	var once sync.Once
	opt.Tries = 1 << 20 // bounded by --give-up
	opt.OnRetry = func(err error) {
		once.Do(func() { fmt.Fprintf(l.s.err, "the cluster does not answer yet: %s\n", oneLine(plain(err).Error())) })
	}
	c, err := l.cmd.client(urls, opt)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, l.cmd.GiveUp)
	defer cancel()
	id, err := c.ClusterID(ctx)
	refused, ok := errors.AsType[*client.Problem](err)
	if ok && refused.Status == http.StatusForbidden { // a user of some buckets
		if id, err := c.Bucket(l.cmd.Bucket).ClusterID(ctx); err == nil {
			return id, nil
		}
	}
	switch {
	case ok && refused.Status >= 400 && refused.Status < 500: // a proxy that shows keys alone
		return strings.Join(urls, " "), nil
	case ctx.Err() == context.DeadlineExceeded:
		err = fmt.Errorf("no answer within %s (--give-up): %w", l.cmd.GiveUp, err)
	}
	return id, plain(err)
}

// urls are the nodes given, or the live members that answer here.
func (l *loader) urls(ctx context.Context) ([]string, error) {
	if len(l.cmd.URL) > 0 {
		return l.cmd.URL, nil
	}
	first, err := l.cmd.connect(ctx, client.Options{Tries: 3})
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
	var urls []string
	for _, m := range members {
		// A member's address may be of a network that this machine is not in.
		if u := m.BaseURL(); m.Alive && u != "" && l.cmd.mayTell(u) && l.cmd.answersAt(ctx, u) {
			urls = append(urls, u)
		}
	}
	if len(urls) == 0 {
		urls = first.Endpoints()
	}
	return urls, nil
}
