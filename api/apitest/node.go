package apitest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/catalog/lastbackup"
	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// The members of the fake cluster, called n1, n2 and n3. The handler under test runs on Self.
var Self, Other, Third = ring.NodeID{1}, ring.NodeID{2}, ring.NodeID{3}

// Secret is the secret of the fake cluster.
const Secret = "a secret that nodes share"

// ErrBroken is the error of a fake that a test has broken.
var ErrBroken = errors.New("broken")

// Node is what a handler needs of its node, except keys. The registries and Watch are real, and the other parts are fakes.
type Node struct {
	Buckets    *buckets.Registry
	Access     *access.Registry
	Backups    *lastbackup.Registry
	Watch      *watch.Service
	Store      *Store
	Peers      *Peers
	Cluster    *Cluster
	Healing    *Healing
	Membership *Membership
	Measured   staleness.Report
}

// NewNode returns a node of three members, of which Third is down.
func NewNode(t testing.TB, now func() time.Time) *Node {
	t.Helper()
	n := &Node{
		Store: &Store{}, Peers: &Peers{Deaf: map[ring.NodeID]bool{}}, Cluster: &Cluster{Current: newRing(t)}, Healing: &Healing{}, Membership: &Membership{},
	}
	var hlc vclock.HLC
	stamp := func() vclock.Stamp { return hlc.Next(now().UnixMilli()) }
	others := func() []ring.NodeID { return []ring.NodeID{Other, Third} }
	var err error
	n.Buckets, err = buckets.New(buckets.Deps{
		Self: Self, Store: n.Store, Peers: n.Peers, Alive: others, Stamp: stamp, Holding: func() []string { return []string{"held"} },
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Access, err = access.New(access.Deps{
		Self: Self, Store: n.Store, Peers: n.Peers, Alive: others, Stamp: stamp, Members: others, Secrets: []string{Secret}, Now: now,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Backups, err = lastbackup.New(spread.Deps{Self: Self, Store: n.Store, Peers: n.Peers, Alive: others}, now)
	if err != nil {
		t.Fatal(err)
	}
	n.Watch, err = watch.New(watch.Deps{
		Self: Self, Epochs: n.Cluster.Epochs, Alive: func(ring.NodeID) bool { return false }, MaxWaiters: 10, Registry: prometheus.NewRegistry(), Now: now,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Watch.Close)
	return n
}

// Store is the disk of the registries. It keeps nothing.
type Store struct{ Err error }

// PutMeta returns Err.
func (s *Store) PutMeta(string, []byte) error { return s.Err }

// ListMeta finds nothing.
func (s *Store) ListMeta(string) (map[string][]byte, error) { return nil, nil }

// Peers are the other nodes.
type Peers struct {
	Deaf   map[ring.NodeID]bool                                                    // calls to these fail
	Answer func(ctx context.Context, endpoint string, body []byte) ([]byte, error) // nil: answers are empty
}

// Call answers for another node, which holds keys of the bucket "theirs".
func (p *Peers) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	switch {
	case p.Deaf[to]:
		return nil, ErrBroken
	case endpoint == buckets.EndpointHeld: // version 1, no more pages, one name
		return []byte("\x93\x01\xc2\x91\xa6theirs"), nil
	case p.Answer != nil:
		return p.Answer(ctx, endpoint, body)
	}
	return nil, nil
}

// Do sends a request to a handler. The headers are pairs of name and value.
func Do(h http.Handler, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}
	r := httptest.NewRequest(method, target, in)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	return rec
}

// SampledWrites returns n writes that have one replica that is late: 2 ms for most writes, 30 ms for one of ten.
func SampledWrites(coordinator, late ring.NodeID, n int) (out []staleness.Write) {
	for i := range n {
		acked := 2 * time.Millisecond
		if i%10 == 0 {
			acked = 30 * time.Millisecond
		}
		x := staleness.Write{Coordinator: coordinator, W: 2}
		for _, id := range []ring.NodeID{Self, Other, Third} {
			r := staleness.Replica{Node: id, Acked: time.Millisecond}
			if id == late {
				r.Acked = acked
			}
			x.Replicas = append(x.Replicas, r)
		}
		out = append(out, x)
	}
	return out
}
