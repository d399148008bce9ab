package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/ring"
)

// One replica, on this node, is late by up to 29 ms. A read here with r=1 goes by that replica.
func TestMaxStalenessChoosesR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		w.Healing.NoHints, w.Cluster.AllAlive = true, true
		behind := false
		w.Measured.Writes = apitest.SampledWrites(apitest.Other, apitest.Self, 200)
		w.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) {
			time.Sleep(time.Millisecond) // so that no forecast is ready within a pair of requests
			m := map[string][]ring.NodeID{}
			if behind {
				m["behind"] = []ring.NodeID{apitest.Other}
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
		time.Sleep(10*time.Second + 1) // the life of a forecast
		chosen("1", "30ms")            // by the old forecast, while a new one is made
		chosen("2", "30ms")
		for _, bad := range []string{"max_staleness=0", "max_staleness=2h", "max_staleness=x", "max_staleness=1s&r=1"} {
			w.want(400, "GET", "/kv/b/k?"+bad, "")
		}
		w.want(400, "PUT", "/kv/b/k?max_staleness=1s", "v")
	})
}

// One of the key's primaries does not answer. If it is this node that is cut off, the others go on writing, and no forecast knows of it.
func TestMaxStalenessTakesAQuorumWhileAPrimaryIsNotAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		w.Healing.NoHints = true
		w.Measured.Writes = apitest.SampledWrites(apitest.Self, apitest.Other, 200)
		w.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) { return []byte("{}"), nil }
		w.put("/kv/b/k", "v")
		w.want(200, "GET", "/kv/b/k?max_staleness=200ms", "") // starts a forecast
		synctest.Wait()
		for alive, want := range map[bool]string{true: "1", false: "2"} {
			w.Cluster.AllAlive = alive
			if got := w.want(200, "GET", "/kv/b/k?max_staleness=200ms", "").Header().Get(headerR); got != want {
				t.Errorf("all primaries alive: %v, r=%s, want %s", alive, got, want)
			}
		}
	})
}
