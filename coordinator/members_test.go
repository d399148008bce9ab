package coordinator

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// fill stores keys on all their primaries, and returns them in order.
func (w *world) fill(n int, keep func(partition int) bool) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		key := fmt.Sprintf("k%06d", i)
		k := w.nodes[0].key(key)
		if !keep(k.Partition) {
			continue
		}
		m, err := w.nodes[0].minter().Mint(w.nodes[0].records[k], value("v"))
		if err != nil {
			w.t.Fatal(err)
		}
		for _, id := range w.ring.Primaries(k.Partition) {
			w.nodes[id[0]-1].records[k] = m.Record
		}
		keys = append(keys, key)
	}
	return keys
}

func TestAListingFetchesEachMembersShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const members, limit = 30, 300
		w := newWorldOf(t, 256, make([]string, members))
		keys := w.fill(3000, func(int) bool { return true })
		page, err := w.nodes[0].c.List(t.Context(), ListRequest{Bucket: "b", Limit: limit, R: quorum.Majority})
		if err != nil || !slices.Equal(page.Keys, keys[:limit]) {
			t.Fatalf("%d keys, %v", len(page.Keys), err)
		}
		synctest.Wait()
		fetched := 0
		for _, n := range w.nodes {
			fetched += n.listed
		}
		// Three replicas hold 900 entries of the page. A whole page from each member would be 9,000.
		if calls := len(w.takeCalls()); fetched > 2200 || calls != members-1 {
			t.Errorf("fetched %d entries in %d calls", fetched, calls)
		}
	})
}

// All keys are in one partition, so three members hold far more than their share of each page.
func TestAListingOfSkewedKeysIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const members, limit = 30, 200
		w := newWorldOf(t, 64, make([]string, members))
		keys := w.fill(500, func(p int) bool { return p == 7 })
		for rest, after := keys, ""; len(rest) > 0; {
			page, err := w.nodes[0].c.List(t.Context(), ListRequest{Bucket: "b", After: after, Limit: limit, R: quorum.Majority})
			want := rest[:min(limit, len(rest))]
			if rest = rest[len(want):]; err != nil || !slices.Equal(page.Keys, want) || (page.Next == "") != (len(rest) == 0) {
				t.Fatalf("after %q: %d keys, next %q, %v", after, len(page.Keys), page.Next, err)
			}
			synctest.Wait()
			if rounds := len(w.takeCalls()) / (members - 1); rounds > 3 {
				t.Errorf("after %q: %d rounds", after, rounds)
			}
			after = page.Next
		}
	})
}

// allocatedBy returns the bytes that all goroutines allocate for one call of f. It takes the least of several batches, since the
// runtime and pools allocate now and then.
func allocatedBy(f func()) uint64 {
	const batches, calls = 10, 20
	least := ^uint64(0)
	for range batches {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range calls {
			f()
			synctest.Wait()
		}
		runtime.ReadMemStats(&after)
		least = min(least, (after.TotalAlloc-before.TotalAlloc)/calls)
	}
	return least
}

func TestAllocationsDoNotGrowWithTheMembers(t *testing.T) {
	measure := func(members int, changing bool) (put, get uint64) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorldOf(t, 128, make([]string, members))
			if changing {
				l := w.ring.Layout()
				l.Epoch++
				next, err := ring.New(l, 3)
				if err != nil {
					t.Fatal(err)
				}
				w.know(w.live(1, w.ring, next))
			}
			own, _ := w.primaries("k")
			write := value("v")
			write.LastWriteWins = true
			check := func(_ any, err error) {
				if w.takeCalls(); err != nil {
					t.Fatal(err)
				}
			}
			put = allocatedBy(func() { check(w.put(own[0], PutRequest{Key: "k", Write: write, W: quorum.All, Sloppy: true})) })
			get = allocatedBy(func() {
				check(own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: quorum.Local, Sloppy: true}))
			})
		})
		return put, get
	}
	for _, changing := range []bool{false, true} {
		put3, get3 := measure(3, changing)
		put100, get100 := measure(100, changing)
		t.Logf("two epochs: %v; PUT %d and %d bytes, GET %d and %d bytes", changing, put3, put100, get3, get100)
		// One id for each member would be 1,600 bytes. The race detector makes pools lose items at random.
		if put100 > put3+1000 || get100 > get3+1000 {
			t.Error("requests allocate more with 100 members than with 3")
		}
	}
}
