package admin_test

import (
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/feed"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/internal/observe/vitals"
	"github.com/dunlindb/dunlin/internal/version"
)

// world is the whole HTTP interface over a fake node that holds no keys.
type world struct {
	*apitest.Node
	t       testing.TB
	clock   time.Time
	handler *api.Handler
	vitals  *vitals.Recorder
}

func newWorld(t testing.TB, opt api.Options) *world {
	t.Helper()
	w := &world{t: t, vitals: vitals.New(), clock: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}
	now := func() time.Time { return w.clock }
	w.Node = apitest.NewNode(t, now)
	var err error
	w.handler, err = api.New(api.Deps{
		KV: new(kv.Service), Feed: new(feed.Service), Explain: new(coordinator.Coordinator), // never called
		Buckets: w.Buckets, Access: w.Access, Backups: w.Backups, Cluster: w.Cluster, Healing: w.Healing, Membership: w.Membership, Peers: w.Peers, Watch: w.Watch,
		Measured: func() staleness.Report { return w.Measured }, Vitals: w.vitals,
		Self: apitest.Self, Name: "n1", Build: version.Info{Version: "1.2.3", Commit: "0123456789ab"}, Registry: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Now: now,
	}, opt)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// want sends a request and checks its status. The headers are pairs of name and value.
func (w *world) want(status int, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	w.t.Helper()
	rec := apitest.Do(w.handler, method, target, body, headers...)
	if rec.Code != status {
		w.t.Fatalf("%s %s: %d, want %d; %s", method, target, rec.Code, status, rec.Body)
	}
	return rec
}
