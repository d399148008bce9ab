package client

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A cut-off node answers at once from its own copy: with a warning by default, and without one for r=1.
func TestReadersLeaveACutOffNodeThatGoesOnAnswering(t *testing.T) {
	for degraded, most := range map[string]int{"true": 0, "": 51} {
		synctest.Test(t, func(t *testing.T) {
			cutAt := time.Now().Add(time.Second)
			c := scriptedWithProbes(t, Options{Sticky: true}, []string{"a", "b"}, func(r *http.Request) (*http.Response, error) {
				switch {
				case r.URL.Host == "b" || time.Now().Before(cutAt):
					return reply(200, "new"), nil
				case isProbe(r):
					return reply(503, ""), nil
				}
				return reply(200, "old", "Dunlin-Degraded", degraded), nil
			})
			stale := 0
			for range 200 {
				o, err := c.Bucket("b").Get(t.Context(), "k", Read{})
				if err != nil {
					t.Fatal(err)
				}
				if string(o.Siblings[0].Value) == "old" {
					stale++
				}
				time.Sleep(100 * time.Millisecond)
			}
			if stale > most {
				t.Errorf("degraded %q: %d stale reads, want at most %d", degraded, stale, most)
			}
		})
	}
}

func TestAProxysRefusalOfARetryLeavesTheOutcomeUnknown(t *testing.T) {
	for _, status := range []int{401, 413, 429} {
		for first, want := range map[string]bool{"too late": true, "refused": false} {
			synctest.Test(t, func(t *testing.T) {
				tries := 0
				c := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
					if tries++; tries == 1 {
						return attempts[first].do(r)
					}
					return reply(status, ""), nil
				})
				if err := putOne(t.Context(), c); err == nil || errors.Is(err, ErrOutcomeUnknown) != want {
					t.Errorf("%s, then %d: %v", first, status, err)
				}
			})
		}
	}
}

func TestANodeThatStalledOnceTakesOverFromAFrozenOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		f.set(stalls, "a")
		c := scriptedWithProbes(t, Options{FirstFirst: true}, []string{"a", "b"}, f.answer)
		timed(t, func() error { return getOne(t.Context(), c) })
		f.set(sound, "a")
		f.set(frozen, "b")
		if took := timed(t, func() error { return getOne(t.Context(), c) }); took > 3*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// On a starved machine, the node with the request misses its probes, and an idle one passes.
func TestACallLeavesOnlyOneSlowNodeInHaste(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		f.serve = func(r *http.Request) (*http.Response, error) {
			f.set(frozen, r.URL.Host)
			defer f.set(sound, r.URL.Host)
			return after(4 * time.Second)(r)
		}
		timed(t, func() error { return putOne(t.Context(), f.client(t, Options{})) })
		if hosts, _ := f.take(); !strings.HasPrefix(hosts, "a") || len(hosts) != 2 {
			t.Errorf("requests went to %s", hosts)
		}
	})
}
