package lifecycle

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

func TestAStartMeetsManyMembersAtOnce(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		name              string
		near, far         int           // members beside this node
		nearTime, farTime time.Duration // of the first call
		farAlive          bool
		took              time.Duration
		atOnce            int
	}{
		{"one region", 64, 0, 100 * time.Millisecond, 0, true, 400 * time.Millisecond, pingsAtOnce},
		{"a connection to a far member takes four round trips", 2, 6, time.Millisecond, 600 * time.Millisecond, true, 600 * time.Millisecond, 8},
		{"a dead minority", 50, 40, 10 * time.Millisecond, never, false, 40 * time.Millisecond, 2 * pingsAtOnce},
		{"a silent minority", 3, 3, 10 * time.Millisecond, never, true, 10*time.Millisecond + verifyRest, 6},
		{"no majority", 2, 3, 10 * time.Millisecond, never, false, VerifyLimit, 5},
	} {
		l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 1, N: 1}
		for i := range 1 + c.near + c.far {
			l.Members = append(l.Members, ring.Member{ID: ring.NodeID{byte(i + 1)}, Name: fmt.Sprint("n", i), Weight: 1})
			if i > c.near {
				l.Members[i].Region = "far"
			}
		}
		r, err := ring.New(l, 1)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			calls, most := 0, 0
			count := func(n int) {
				mu.Lock()
				defer mu.Unlock()
				calls += n
				most = max(most, calls)
			}
			m := meeting{self: l.Members[0].ID, ring: r}
			m.alive = func(id ring.NodeID) bool { return c.farAlive || r.RegionOf(id) != "far" }
			m.ping = func(ctx context.Context, id ring.NodeID) error {
				count(1)
				defer count(-1)
				takes := c.nearTime
				if r.RegionOf(id) == "far" {
					takes = c.farTime
				}
				select {
				case <-time.After(takes):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), VerifyLimit)
			defer cancel()
			begun := time.Now()
			m.run(ctx)
			if took := time.Since(begun); took != c.took || most != c.atOnce {
				t.Errorf("%s: %v with %d calls at once, want %v with %d", c.name, took, most, c.took, c.atOnce)
			}
		})
	}
}
