package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
)

func (w *world) overview() admin.OverviewJSON {
	w.t.Helper()
	var doc admin.OverviewJSON
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/overview", "").Body.Bytes(), &doc); err != nil {
		w.t.Fatal(err)
	}
	if len(doc.Members) != 3 || doc.Node != "n1" || doc.ID != apitest.Self.String() {
		w.t.Fatalf("%+v", doc)
	}
	return doc
}

// Each node says itself how it is, also to a node that is not ready.
func TestOverviewAsksAllMembers(t *testing.T) {
	w, other := newWorld(t, api.Options{}), newWorld(t, api.Options{})
	other.Cluster.NotReady = errors.New("not ready: refused by n1")
	w.Cluster.Refuses = []string{"disk full"}
	w.Peers.Answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
		return other.handler.Handlers()[endpoint](ctx, apitest.Self, body)
	}
	for range 2 {
		doc := w.overview()
		n1, n2, n3 := doc.Members[0], doc.Members[1], doc.Members[2]
		if ready := w.Cluster.NotReady == nil; *n1.Ready != ready || n1.Degraded[0] != "disk full" || n1.Version != "1.2.3 0123456789ab" || n1.Transfers.PartitionsToFill != 5 {
			t.Errorf("%+v", n1)
		}
		if *n2.Ready || n2.Reason != "refused by n1" || !n2.Alive || n2.Partitions != 16 {
			t.Errorf("%+v", n2)
		}
		if *n3.Ready || n3.Reason != "does not answer" || n3.Alive {
			t.Errorf("%+v", n3)
		}
		w.Cluster.NotReady = apitest.ErrBroken
	}
	w.want(400, "GET", "/cluster/overview?x=1", "")
}

// A member that does not know the question, or refuses connections between nodes, still answers clients.
func TestOverviewOfAMemberThatAnswersOnlyClients(t *testing.T) {
	w := newWorld(t, api.Options{})
	var joining atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Dunlin-Node", "n2")
		if r.URL.Path != "/readyz" || joining.Load() {
			web.NewProblem(http.StatusServiceUnavailable, "not-ready", "not ready: joining").Write(rw)
		}
	}))
	defer server.Close()
	w.Peers.Deaf[apitest.Other] = true
	if n2 := w.overview().Members[1]; n2.Ready != nil || !strings.Contains(n2.Reason, apitest.ErrBroken.Error()) {
		t.Errorf("without an address: %+v", n2)
	}
	w.Cluster.OtherHTTP = strings.TrimPrefix(server.URL, "http://")
	if n2 := w.overview().Members[1]; n2.Ready == nil || !*n2.Ready {
		t.Errorf("%+v", n2)
	}
	joining.Store(true)
	if n2 := w.overview().Members[1]; n2.Ready == nil || *n2.Ready || n2.Reason != "joining" {
		t.Errorf("%+v", n2)
	}
}

func TestOverviewDoesNotWaitForASlowMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, api.Options{})
		w.Peers.Answer = func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		start := time.Now()
		n2 := w.overview().Members[1]
		if took := time.Since(start); took != time.Second || n2.Ready != nil || n2.Reason != "no answer within 1s" {
			t.Errorf("after %s: %+v", took, n2)
		}
	})
}

// The overview shows how far a member's clock is off. A member with an older program reports no clock.
func TestOverviewComparesClocks(t *testing.T) {
	w, other := newWorld(t, api.Options{}), newWorld(t, api.Options{})
	w.Peers.Answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
		return other.handler.Handlers()[endpoint](ctx, apitest.Self, body)
	}
	for _, off := range []time.Duration{0, 365 * 24 * time.Hour, -1500 * time.Millisecond} {
		other.clock = w.clock.Add(off)
		doc := w.overview()
		if n1, n2, n3 := doc.Members[0], doc.Members[1], doc.Members[2]; *n1.ClockOffset != 0 || *n2.ClockOffset != off.Seconds() || n3.ClockOffset != nil || !doc.Clock.Equal(w.clock) {
			t.Errorf("n2 is off by %v: %+v", off, doc)
		}
	}
	w.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) {
		return []byte(`{"ready":true,"access":"open"}`), nil
	}
	if n2 := w.overview().Members[1]; !*n2.Ready || n2.ClockOffset != nil {
		t.Errorf("an older program: %+v", n2)
	}
}
