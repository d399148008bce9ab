package api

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

	"github.com/dunlindb/dunlin/api/web"
)

func (w *world) overview() overviewJSON {
	w.t.Helper()
	var doc overviewJSON
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/overview", "").Body.Bytes(), &doc); err != nil {
		w.t.Fatal(err)
	}
	if len(doc.Members) != 3 || doc.Node != "n1" || doc.ID != selfID.String() {
		w.t.Fatalf("%+v", doc)
	}
	return doc
}

// Each node says itself how it is, also to a node that is not ready.
func TestOverviewAsksAllMembers(t *testing.T) {
	w, other := newWorld(t, Options{}), newWorld(t, Options{})
	other.cluster.ready = errors.New("not ready: refused by n1")
	w.cluster.degraded = []string{"disk full"}
	w.peers.answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
		return other.handler.Handlers()[endpoint](ctx, selfID, body)
	}
	for range 2 {
		doc := w.overview()
		n1, n2, n3 := doc.Members[0], doc.Members[1], doc.Members[2]
		if ready := w.cluster.ready == nil; *n1.Ready != ready || n1.Degraded[0] != "disk full" || n1.Version != "1.2.3" || n1.Transfers.PartitionsToFill != 5 {
			t.Errorf("%+v", n1)
		}
		if *n2.Ready || n2.Reason != "refused by n1" || !n2.Alive || n2.Partitions != 16 {
			t.Errorf("%+v", n2)
		}
		if *n3.Ready || n3.Reason != "does not answer" || n3.Alive {
			t.Errorf("%+v", n3)
		}
		w.cluster.ready = errBroken
	}
	w.want(400, "GET", "/cluster/overview?x=1", "")
}

// A member that does not know the question, or refuses connections between nodes, still answers clients.
func TestOverviewOfAMemberThatAnswersOnlyClients(t *testing.T) {
	w := newWorld(t, Options{})
	var joining atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set(headerNode, "n2")
		if r.URL.Path != "/readyz" || joining.Load() {
			web.NewProblem(http.StatusServiceUnavailable, "not-ready", "not ready: joining").Write(rw)
		}
	}))
	defer server.Close()
	w.peers.deaf[otherID] = true
	if n2 := w.overview().Members[1]; n2.Ready != nil || !strings.Contains(n2.Reason, errBroken.Error()) {
		t.Errorf("without an address: %+v", n2)
	}
	w.cluster.n2 = strings.TrimPrefix(server.URL, "http://")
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
		w := newWorld(t, Options{})
		w.peers.answer = func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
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
