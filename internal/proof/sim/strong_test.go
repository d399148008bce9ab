package sim

import (
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// Locks are released, or left to expire. After the hour in which a retry may come, no node holds a record of them.
func TestLocksLeaveNothingBehind(t *testing.T) {
	tier.SkipRace(t, "it mostly waits")
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(Plan{Seed: 1, Nodes: 3, Zones: 1, Parts: 8, Skew: 5 * time.Second}, slog.New(slog.DiscardHandler))
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		defer func() { must(w.close()) }()
		must(w.startAll())
		must(w.ready())
		must(w.makeBucket("locks", `{"consistency":"strong"}`))
		send := func(method string, i int, query string, keyed bool) (fence uint64) {
			req, err := http.NewRequest(method, fmt.Sprintf("%s/kv/locks/%d?consistency=strong%s", w.members[i%3].url(), i, query), nil)
			must(err)
			if keyed {
				req.Header.Set("Idempotency-Key", method)
			}
			resp, err := w.observer.Do(req)
			must(err)
			if body, _ := readAll(resp); resp.StatusCode >= 300 {
				t.Fatalf("%s of lock %d: %d %s", method, i, resp.StatusCode, body)
			}
			fence, _ = strconv.ParseUint(resp.Header.Get("Dunlin-Fence"), 10, 64)
			return fence
		}
		fences := make([]uint64, 40)
		records := func() (n int) {
			for i := range fences {
				k, _ := workload.Inspect(w.observer, w.members[0].url(), "locks", strconv.Itoa(i)) // the copies may differ just now
				if len(k.Replicas) != 3 {
					t.Fatalf("lock %d has the copies %+v", i, k.Replicas)
				}
				for _, r := range k.Replicas {
					if r.Digest != "" {
						n++
					}
				}
			}
			return n
		}
		for i := range fences {
			if fences[i] = send("PUT", i, "&ttl=30s", i%2 == 0); i%4 < 2 {
				send("DELETE", i, "", i%2 == 0)
			}
		}
		time.Sleep(time.Second)
		if n := records(); n != 3*len(fences) {
			t.Fatalf("%d records of %d locks", n, len(fences))
		}
		time.Sleep(time.Hour)
		must(w.until(time.Hour, "reaped", func() error {
			if time.Sleep(time.Minute); records() > 0 {
				return fmt.Errorf("%d records are left", records())
			}
			return nil
		}))
		t.Logf("all was reaped after %v", w.since())
		for i, old := range fences {
			if fence := send("PUT", i, "&ttl=30s", false); fence <= old {
				t.Errorf("lock %d has the fence %d after %d", i, fence, old)
			}
		}
	})
}

// TestStrongSchedules is TestSchedules for those with strong keys. It runs only if DUNLIN_SCHEDULES is set.
func TestStrongSchedules(t *testing.T) {
	tier.Search(t, "DUNLIN_SCHEDULES")
	runSchedules(t, func(p Plan) bool { return p.Strong })
}
