package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/staleness"
	"github.com/dunlindb/dunlin/ring"
)

// noHints is a node with hints for nobody.
type noHints struct{ fakeHealing }

func (noHints) Handoff() []Handoff { return nil }

// allAlive is a cluster in which no node is down.
type allAlive struct{ *fakeCluster }

func (allAlive) Alive(ring.NodeID) bool { return true }

// One replica, on this node, is late by up to 29 ms. A read here with r=1 goes by that replica.
func TestMaxStalenessChoosesR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		w.handler.api.deps.Healing, w.handler.api.deps.Cluster = noHints{}, allAlive{w.cluster}
		behind := false
		w.measured.Writes = sampledWrites(otherID, selfID, 200)
		w.peers.answer = func(context.Context, string, []byte) ([]byte, error) {
			time.Sleep(time.Millisecond) // so that no forecast is ready within a pair of requests
			var m measured
			if behind {
				m.Behind = []ring.NodeID{otherID}
			}
			return web.EncodeJSON(m), nil
		}
		w.want(204, "PUT", "/kv/b/k", "v")
		chosen := func(want, within string) {
			t.Helper()
			for _, path := range []string{"/kv/b/k", "/kv/b/never"} {
				if got := w.do("GET", path+"?max_staleness="+within, "").Header().Get(headerR); got != want {
					t.Errorf("%s: r=%s for %s, want %s", path, got, within, want)
				}
			}
			time.Sleep(time.Second) // for a forecast, if one is being made
		}
		chosen("2", "30ms") // nothing is known yet
		chosen("1", "30ms")
		chosen("2", "20ms")
		behind = true
		time.Sleep(forecastFor + 1)
		chosen("1", "30ms") // by the old forecast, while a new one is made
		chosen("2", "30ms")
		for _, bad := range []string{"max_staleness=0", "max_staleness=2h", "max_staleness=x", "max_staleness=1s&r=1"} {
			w.want(400, "GET", "/kv/b/k?"+bad, "")
		}
		w.want(400, "PUT", "/kv/b/k?max_staleness=1s", "v")
	})
}

func TestForecastNeedsSamples(t *testing.T) {
	w := newWorld(t, Options{})
	w.handler.api.deps.Healing = noHints{}
	w.peers.deaf[otherID] = true
	w.measured.Writes = sampledWrites(selfID, otherID, 200)
	if f := w.handler.api.foresee(); len(f.curves) != 0 {
		t.Errorf("foreseen without a member: %v", f.curves)
	}
	w.peers.deaf[otherID] = false
	w.peers.answer = func(context.Context, string, []byte) ([]byte, error) { return web.EncodeJSON(measured{}), nil }
	if f := w.handler.api.foresee(); len(f.curves[3]) != 1 {
		t.Errorf("%v", f.curves)
	}
	w.measured = staleness.Report{Writes: sampledWrites(selfID, otherID, leastWrites-1)}
	if f := w.handler.api.foresee(); len(f.curves[3]) != 0 {
		t.Errorf("foreseen by few writes: %v", f.curves)
	}
}

// This node was down during all writes that were sampled. How soon it gets one, nobody can tell.
func TestForecastNeedsWritesThatThisNodeGot(t *testing.T) {
	w := newWorld(t, Options{})
	w.handler.api.deps.Healing = noHints{}
	w.peers.answer = func(context.Context, string, []byte) ([]byte, error) { return web.EncodeJSON(measured{}), nil }
	w.measured.Writes = sampledWrites(otherID, thirdID, 200)
	for i := range w.measured.Writes {
		w.measured.Writes[i].Replicas[0].Down = true
	}
	w.handler.api.forecast.Store(w.handler.api.foresee())
	if got := w.handler.api.cheapest(time.Minute, 3); got.Count != 2 {
		t.Errorf("r=%d", got.Count)
	}
}

// Nobody has asked for long. Meanwhile a node has come back, and lacks what was written while it was down.
func TestMaxStalenessTakesAQuorumAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		w.handler.api.deps.Healing = noHints{}
		w.measured.Writes = sampledWrites(otherID, selfID, 200)
		w.peers.answer = func(context.Context, string, []byte) ([]byte, error) { return web.EncodeJSON(measured{}), nil }
		w.handler.api.forecast.Store(w.handler.api.foresee())
		if got := w.handler.api.cheapest(time.Minute, 3); got.Count != 1 {
			t.Fatalf("r=%d: the test shows nothing", got.Count)
		}
		time.Sleep(time.Hour)
		if got := w.handler.api.cheapest(time.Minute, 3); got.Count != 2 {
			t.Errorf("r=%d, by a forecast of an hour ago", got.Count)
		}
		synctest.Wait()
		if got := w.handler.api.cheapest(time.Minute, 3); got.Count != 1 {
			t.Errorf("r=%d, by a new forecast", got.Count)
		}
	})
}

// One of the key's primaries does not answer. If it is this node that is cut off, the others go on writing, and no forecast knows of it.
func TestMaxStalenessTakesAQuorumWhileAPrimaryIsNotAlive(t *testing.T) {
	w := newWorld(t, Options{})
	w.handler.api.deps.Healing = noHints{}
	w.measured.Writes = sampledWrites(selfID, otherID, 200)
	w.peers.answer = func(context.Context, string, []byte) ([]byte, error) { return web.EncodeJSON(measured{}), nil }
	w.handler.api.forecast.Store(w.handler.api.foresee())
	w.put("/kv/b/k", "v")
	for _, alive := range []bool{true, false} {
		w.handler.api.deps.Cluster = w.cluster // in which the third node is down
		want := "2"
		if alive {
			w.handler.api.deps.Cluster, want = allAlive{w.cluster}, "1"
		}
		if got := w.want(200, "GET", "/kv/b/k?max_staleness=200ms", "").Header().Get(headerR); got != want {
			t.Errorf("all primaries alive: %v, r=%s, want %s", alive, got, want)
		}
	}
}

// A node has come back, and no node holds hints for it: with as many nodes as replicas, nobody could stand in.
func TestMaxStalenessTakesAQuorumWhileANodeIsBehind(t *testing.T) {
	w := newWorld(t, Options{})
	healing := &returned{}
	w.handler.api.deps.Healing = healing
	w.measured.Writes = sampledWrites(otherID, selfID, 200)
	w.peers.answer = func(context.Context, string, []byte) ([]byte, error) { return web.EncodeJSON(measured{}), nil }
	w.handler.api.forecast.Store(w.handler.api.foresee())
	for _, behind := range []bool{false, true} {
		if healing.behind = nil; behind {
			healing.behind = []ring.NodeID{otherID}
		}
		if got := w.handler.api.cheapest(time.Minute, 3); got.Count == 1 == behind {
			t.Errorf("behind: %v, r=%d by a forecast of before", behind, got.Count)
		}
		if f := w.handler.api.foresee(); len(f.curves) == 0 != behind {
			t.Errorf("behind: %v, foreseen: %v", behind, f.curves)
		}
	}
}

// returned knows nodes that have come back.
type returned struct {
	noHints
	behind []ring.NodeID
}

func (r *returned) Behind() []ring.NodeID { return r.behind }
