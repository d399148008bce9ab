package api

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/undelivered"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// shakyCluster is a replicaKV whose primaries differ on the key a/uneven, with the members' answers about hints.
type shakyCluster struct {
	*replicaKV
	found    undelivered.Result
	down     []ring.NodeID
	noAll    bool // a delete that reads all primaries fails
	lone     bool // only a listing of all primaries shows a/uneven, and its delete fails
	degraded bool // each delete is degraded
}

func (c *shakyCluster) Await(context.Context, replica.KeyRange) undelivered.Result { return c.found }
func (c *shakyCluster) Down() []ring.NodeID                                        { return c.down }

func (c *shakyCluster) List(ctx context.Context, req coordinator.ListRequest) (coordinator.ListPage, error) {
	page, err := c.replicaKV.List(ctx, req)
	if req.Compare {
		page.Uneven = []string{"a/uneven"}
	} else if c.lone {
		page.Keys = slices.DeleteFunc(page.Keys, func(key string) bool { return key == "a/uneven" })
	}
	return page, err
}

func (c *shakyCluster) Put(ctx context.Context, req coordinator.PutRequest) (coordinator.PutResult, error) {
	if c.noAll && req.R == quorum.All || c.lone && req.Key == "a/uneven" {
		return coordinator.PutResult{}, &peer.QuorumError{Cause: peer.CauseUnavailable, Parameter: "r", Required: 3, Acked: 2, N: 3}
	}
	res, err := c.replicaKV.Put(ctx, req)
	res.Degraded = c.degraded
	return res, err
}

func TestADeleteOfManyKeysSaysWhetherKeysMayStay(t *testing.T) {
	const plain, marked, named = `{"deleted":2}`, `{"deleted":2,"incomplete":true}`, `{"deleted":2,"incomplete":true,"missing":["n2"]}`
	n2 := []ring.NodeID{apitest.Other}
	for name, c := range map[string]struct {
		shakyCluster
		listers  int
		want     string
		readsAll bool // the delete of the uneven key does
	}{
		"all is well":          {want: plain, readsAll: true},
		"hints stay":           {shakyCluster{found: undelivered.Result{Missing: n2}}, 0, named, true},
		"a member is down":     {shakyCluster{found: undelivered.Result{Missing: n2, Silent: true}, down: n2}, 2, named, false},
		"a copy is damaged":    {shakyCluster{}, 2, marked, false},
		"a member dies midway": {shakyCluster{noAll: true, down: n2}, 0, named, false},
		"a delete is degraded": {shakyCluster{degraded: true}, 0, marked, true},
	} {
		for _, path := range []string{"/kv/b?prefix=a/&r=2", "/buckets/b"} {
			w := newWorld(t, Options{})
			w.put("/kv/b/a/even", "v")
			w.put("/kv/b/a/uneven", "v")
			c.replicaKV, w.kv.listers, w.kv.puts = w.kv, c.listers, nil
			deps := &w.handler.api.deps
			deps.KV, deps.Hints = kv.New(&c.shakyCluster, kv.Options{Now: w.kv.now}), &c.shakyCluster
			if got := strings.TrimSpace(w.want(200, "DELETE", path, "").Body.String()); got != c.want {
				t.Errorf("%s, %s: %s, want %s", name, path, got, c.want)
			}
			readAll := map[string]bool{}
			for _, put := range w.kv.puts {
				readAll[put.Key] = readAll[put.Key] || put.R == quorum.All && !put.Sloppy
			}
			if readAll["a/even"] || readAll["a/uneven"] != c.readsAll {
				t.Errorf("%s, %s: the deletes that read all primaries: %v", name, path, readAll)
			}
			w.want(404, "GET", "/kv/b/a/even", "")
			w.want(404, "GET", "/kv/b/a/uneven", "")
		}
	}
}

// A listing of all primaries shows a key that the request's own quorum lacks. The failure of that key's delete must not fail the request.
func TestAKeyThatOnlyAllPrimariesListCausesNoRefusal(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/a/even", "v")
	w.put("/kv/b/a/uneven", "v")
	w.handler.api.deps.KV = kv.New(&shakyCluster{replicaKV: w.kv, lone: true}, kv.Options{Now: w.kv.now})
	if got := w.want(200, "DELETE", "/kv/b?prefix=a/", "").Body.String(); !strings.Contains(got, `{"deleted":1,"incomplete":true}`) {
		t.Error(got)
	}
}
