package coordinator_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/catalog/lastbackup"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/feed"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// around is what the HTTP interface needs beside a coordinator.
type around struct{ coordinator.World }

func (around) Ready() error                               { return nil }
func (around) Degraded() []string                         { return nil }
func (a around) Ring() *ring.Ring                         { return a.Epochs().Reading() }
func (around) Members() []admin.Member                    { return nil }
func (around) Name(ring.NodeID) string                    { return "" }
func (around) PutMeta(string, []byte) error               { return nil }
func (around) ListMeta(string) (map[string][]byte, error) { return nil, nil }

func (around) Call(context.Context, ring.NodeID, string, []byte) ([]byte, error) { return nil, nil }

// program is a client with a session by header, before three nodes.
type program struct {
	coordinator.World
	t       *testing.T
	nodes   []*api.Handler
	session string
}

func newProgram(t *testing.T, properties string) *program {
	p := &program{World: coordinator.NewWorld(t, 3), t: t, session: "new"}
	a := around{p.World}
	var hlc vclock.HLC
	stamp, nobody := func() vclock.Stamp { return hlc.Next(time.Now().UnixMilli()) }, func() []ring.NodeID { return nil }
	for i := range 3 {
		b, err := buckets.New(buckets.Deps{Self: p.ID(i), Store: a, Peers: a, Alive: nobody, Holding: func() []string { return nil }, Stamp: stamp})
		if err != nil {
			t.Fatal(err)
		}
		users, err := access.New(access.Deps{Self: p.ID(i), Store: a, Peers: a, Alive: nobody, Members: nobody, Stamp: stamp, Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		h, err := api.New(api.Deps{
			KV: kv.New(p.Node(i), kv.Options{}), Buckets: b, Access: users, Cluster: a, Peers: a, Self: p.ID(i), Registry: prometheus.NewRegistry(),
			Watch:   new(watch.Service),       // never called
			Feed:    new(feed.Service),        // never called
			Backups: new(lastbackup.Registry), // never called
			Explain: struct{ api.Explainer }{}, Healing: struct{ admin.Healing }{}, Membership: struct{ admin.Membership }{}, Log: slog.New(slog.DiscardHandler),
		}, api.Options{})
		if err != nil {
			t.Fatal(err)
		}
		p.nodes = append(p.nodes, h)
		p.must(i, "PUT", "/buckets/b", properties)
	}
	return p
}

func (p *program) do(node int, method, target, body string) *httptest.ResponseRecorder {
	r, rec := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Dunlin-Session", p.session)
	p.nodes[node].ServeHTTP(rec, r)
	if text := rec.Header().Get("Dunlin-Session"); text != "" {
		p.session = text
	}
	return rec
}

func (p *program) must(node int, method, target, body string) {
	p.t.Helper()
	if rec := p.do(node, method, target, body); rec.Code >= 300 {
		p.t.Fatalf("%s %s: %d %s", method, target, rec.Code, rec.Body)
	}
}

// writeMany has the session hear all replicas, in place of names.
func (p *program) writeMany() {
	p.t.Helper()
	for i := range 40 {
		p.must(1, "PUT", fmt.Sprintf("/kv/b/other%d?w=1", i), "v")
	}
	if !strings.HasPrefix(p.session, "all=") {
		p.t.Fatalf("the session is %q: the test shows nothing", p.session)
	}
}

// The clock of node 1 is a minute ahead. The session writes there, node 0 misses that, and node 2 goes down. The session's next write, through node 0,
// must win: node 1 is alive and holds the first one.
func TestALongSessionWritesAboveWhatALivePrimaryHolds(t *testing.T) {
	for _, c := range []struct {
		name, first, query string
		long, down         bool
	}{
		{"short session", "DELETE", "", false, true},
		{"nobody down", "DELETE", "", true, false},
		{"after a value", "PUT", "", true, true},
		{"after a delete", "DELETE", "", true, true},
		{"after a value, strict", "PUT", "&sloppy=false", true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newProgram(t, `{"conflict":"lww"}`)
				defer p.Close()
				p.must(0, "PUT", "/kv/b/k?w=3", "oldest")
				p.SetAhead(1, time.Minute)
				p.LoseMergesTo(0)
				if c.long {
					p.writeMany()
				}
				p.must(1, c.first, "/kv/b/k?w=2&r=1", "first")
				time.Sleep(15 * time.Second)
				p.LoseMergesTo(-1)
				p.SetDown(2, c.down)
				p.must(0, "PUT", "/kv/b/k?w=2"+c.query, "second")
				p.SetDown(2, false)
				if got := p.do(0, "GET", "/kv/b/k?r=3", ""); got.Body.String() != "second" {
					t.Errorf("after its write of \"second\" the session reads %d %.60q", got.Code, got.Body)
				}
			})
		})
	}
}
