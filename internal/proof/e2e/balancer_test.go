package e2e

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync"
	"testing"
	"time"
)

// balancer is a plain load balancer that routes by /readyz: requests go to the nodes in turn, except to those whose latest
// check failed. It tries another node only if no connection can be made, so that no request is made twice.
type balancer struct {
	*httptest.Server
	transport *http.Transport

	mu    sync.Mutex
	nodes []*process
	out   map[*process]bool // its latest check failed
	turn  int
}

const (
	balancerChecks = time.Second // between two of them, and how long each may take
	balancerTries  = 3
)

func newBalancer(t *testing.T, nodes ...*process) *balancer {
	b := &balancer{transport: labTransport(), nodes: nodes, out: map[*process]bool{}}
	b.Server = httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.Out.URL.Scheme = "http" },
		Transport:    b,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	ctx, stop := context.WithCancel(context.Background())
	var checks sync.WaitGroup
	checks.Go(func() { b.check(ctx) })
	t.Cleanup(func() {
		stop()
		b.Close()
		checks.Wait()
		b.transport.CloseIdleConnections()
	})
	return b
}

// use has requests go to these nodes from now on.
func (b *balancer) use(nodes ...*process) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes = nodes
}

// check asks all nodes again and again whether they serve.
func (b *balancer) check(ctx context.Context) {
	client := &http.Client{Transport: b.transport, Timeout: balancerChecks}
	for ctx.Err() == nil {
		b.mu.Lock()
		nodes := b.nodes
		b.mu.Unlock()
		var round sync.WaitGroup
		for _, p := range nodes {
			round.Go(func() {
				resp, err := client.Get(p.url("/readyz"))
				if err == nil {
					_ = resp.Body.Close()
				}
				b.mu.Lock()
				defer b.mu.Unlock()
				b.out[p] = err != nil || resp.StatusCode != http.StatusOK
			})
		}
		round.Wait()
		select {
		case <-ctx.Done():
		case <-time.After(balancerChecks):
		}
	}
}

// next returns the node whose turn it is. If all checks fail, each node is as good as another.
func (b *balancer) next() *process {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range b.nodes {
		b.turn++
		if p := b.nodes[b.turn%len(b.nodes)]; !b.out[p] {
			return p
		}
	}
	return b.nodes[b.turn%len(b.nodes)]
}

// RoundTrip is for the proxy.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	for try := 1; ; try++ {
		to := r.Clone(r.Context())
		to.URL.Host, to.Body = b.next().http, io.NopCloser(bytes.NewReader(body))
		resp, err := b.transport.RoundTrip(to)
		if dial, ok := errors.AsType[*net.OpError](err); !ok || dial.Op != "dial" || try == balancerTries {
			return resp, err
		}
	}
}
