package api

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/version"
	"github.com/dunlindb/dunlin/vclock"
)

// replicaKV is a cluster as seen from outside: one copy of everything, minted as a replica does.
type replicaKV struct {
	mu      sync.Mutex
	now     func() time.Time
	hlc     vclock.HLC
	births  uint64
	records map[[2]string]vclock.Record
	puts    []coordinator.PutRequest
	gets    []coordinator.GetRequest
	lists   []coordinator.ListRequest
	err     error                     // answers everything, when set
	block   func(ctx context.Context) // called first, when set
	low     bool                      // Get's answers are degraded
	pages   int                       // List gives at most so many keys at once; 0: as many as asked for
	listers int                       // so many primaries can list their keys; 0: all
	older   bool                      // some member takes no groups
	groups  atomic.Int64              // calls of GetGroup and PutGroup
}

func (k *replicaKV) enter(ctx context.Context) error {
	if k.block != nil {
		k.block(ctx)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return k.err
}

func (k *replicaKV) Put(ctx context.Context, req coordinator.PutRequest) (coordinator.PutResult, error) {
	if err := k.enter(ctx); err != nil {
		return coordinator.PutResult{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.puts = append(k.puts, req)
	id := [2]string{req.Bucket, req.Key}
	cur := k.records[id]
	if req.Found != nil {
		cur = cur.Absorb(req.Found.Object) // so Mint finds the request
	}
	if req.Write.Deleted && !req.HasContext {
		req.Write.Context = cur.Answer(0, false).Context
	}
	now := k.now().UnixMilli()
	if req.Write.ID.Client {
		req.Write = req.Write.After(cur.Object, now)
	}
	m := vclock.Minter{
		Node: apitest.Self, Incarnation: 1, Now: now, Stamp: k.hlc.Next(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { k.births++; return vclock.Birth{Millis: uint64(now), Rand: k.births} },
	}
	m.Limits.Siblings = 10
	minted, err := m.Mint(cur, req.Write)
	if err != nil {
		return coordinator.PutResult{}, err
	}
	k.records[id] = minted.Record
	res := coordinator.PutResult{Coordinator: apitest.Other, Acks: quorum.Count(req.W, 3), N: 3, Late: 3 - quorum.Count(req.W, 3), Repeated: minted.Existing, Object: minted.Record.Clone()}
	for i := range res.Object.Siblings {
		if !req.ReturnBody {
			res.Object.Siblings[i].Value = nil
		}
	}
	return res, nil
}

func (k *replicaKV) Get(ctx context.Context, req coordinator.GetRequest) (coordinator.GetResult, error) {
	if err := k.enter(ctx); err != nil {
		return coordinator.GetResult{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.gets = append(k.gets, req)
	return coordinator.GetResult{Object: k.records[[2]string{req.Bucket, req.Key}].Clone(), Acks: quorum.Count(req.R, 3), N: 3, Late: 3 - quorum.Count(req.R, 3), Degraded: k.low}, nil
}

func (k *replicaKV) List(ctx context.Context, req coordinator.ListRequest) (coordinator.ListPage, error) {
	if err := k.enter(ctx); err != nil {
		return coordinator.ListPage{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lists = append(k.lists, req)
	if k.listers > 0 && max(quorum.Count(req.R, 3), req.PR, req.AtLeast) > k.listers {
		return coordinator.ListPage{}, &peer.QuorumError{Cause: peer.CauseUnavailable, Parameter: "r", Required: req.R, Acked: k.listers, N: 3}
	}
	var keys []string
	for id, rec := range k.records {
		if id[0] == req.Bucket && strings.HasPrefix(id[1], req.Prefix) && id[1] > req.After &&
			rec.Answer(k.now().UnixMilli(), req.LastWriteWins).Found() {
			keys = append(keys, id[1])
		}
	}
	slices.Sort(keys)
	limit := req.Limit
	if k.pages > 0 {
		limit = min(limit, k.pages)
	}
	if len(keys) <= limit {
		return coordinator.ListPage{Keys: keys}, nil
	}
	return coordinator.ListPage{Keys: keys[:limit], Next: keys[limit-1]}, nil
}

// written is how many writes reached the coordinator.
func (k *replicaKV) written() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.puts)
}

func (k *replicaKV) lastPut() coordinator.PutRequest { return k.puts[len(k.puts)-1] }

// world is a handler over fakes.
type world struct {
	*apitest.Node
	t       testing.TB
	kv      *replicaKV
	clock   time.Time // what Now says
	handler *Handler
	log     fakeLog

	selfHealing apitest.SelfHealing
}

func newWorld(t testing.TB, opt Options) *world {
	t.Helper()
	w := &world{t: t, kv: &replicaKV{records: map[[2]string]vclock.Record{}}, clock: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}
	w.kv.now = func() time.Time { return w.clock }
	w.Node = apitest.NewNode(t, w.kv.now)
	w.selfHealing.Shown = &client.HealStatus{State: client.HealOff}
	var err error
	keys := kv.New(w.kv, kv.Options{Now: w.kv.now, Groups: w.kv, MayGroup: func() bool { return !w.kv.older }})
	w.handler, err = New(Deps{
		SurveyWithLinks: func() survey.Result { return survey.Result{Self: apitest.Self, Epochs: w.Cluster.Epochs()} },
		SelfHealing:     &w.selfHealing,

		Feed: w.newFeed(keys),
		KV:   keys, Buckets: w.Buckets, Access: w.Access, Backups: w.Backups, Cluster: w.Cluster, Self: apitest.Self, Name: "n1", Build: version.Info{Version: "1.2.3", Commit: "0123456789ab"},
		Watch:      w.Watch,
		Explain:    fakeExplainer{},
		Healing:    w.Healing,
		Measured:   func() staleness.Report { return w.Measured },
		Membership: w.Membership,
		Peers:      w.Peers,
		Registry:   prometheus.NewRegistry(),
		Log:        slog.New(slog.NewTextHandler(io.Discard, nil)),
		Now:        w.kv.now,
	}, opt)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// do sends a request; headers are name, value, name, value, ….
func (w *world) do(method, target, body string, headers ...string) *httptest.ResponseRecorder {
	return apitest.Do(w.handler, method, target, body, headers...)
}

// want does a request and checks its status.
func (w *world) want(status int, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	w.t.Helper()
	rec := w.do(method, target, body, headers...)
	if rec.Code != status {
		w.t.Fatalf("%s %s: %d, want %d; %s", method, target, rec.Code, status, rec.Body)
	}
	return rec
}

func (w *world) put(target, body string, headers ...string) string {
	w.t.Helper()
	return w.want(http.StatusNoContent, "PUT", target, body, headers...).Header().Get(headerContext)
}

var problemOf = apitest.ProblemOf
