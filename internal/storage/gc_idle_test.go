package storage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// recordSizes are the lengths of keys and values. All these values stay in the journal.
var recordSizes = func() (all []struct{ key, value int }) {
	for _, key := range []int{8, 200, 1000} {
		for _, value := range []int{journalLeast, 700, 4000, 70_000} {
			all = append(all, struct{ key, value int }{key, value})
		}
	}
	return all
}()

const keysOfASize = 40

func sizedKey(i, size int) replica.Key {
	return replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprintf("%0*d", size, i)}
}

// mergeSized writes a version of each key, in a commit of its own: that takes the most room.
func mergeSized(t *testing.T, s *Store, key, value int, version uint64) {
	t.Helper()
	for i := range keysOfASize {
		if _, err := s.Merge(t.Context(), sizedKey(i, key), bigObject(7, version, value), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

// collectEagerly collects as Reclaim does after a join, and as the collector does on a full disk, but allows no garbage at all.
// It reports whether the oldest segment was collected.
func collectEagerly(t *testing.T, s *Store) (collected bool) {
	t.Helper()
	<-s.forest.built
	// An empty segment is all garbage, so the first one with records counts.
	oldest := slices.IndexFunc(s.journal.ids(), func(id uint32) bool { return (*s.journal.segments.Load())[id].live.Load() > 0 })
	id := s.journal.ids()[oldest]
	poll.Eventually(t, 20*time.Second, "a crash no longer needs the segment", func() bool {
		if err := s.collectTo(t.Context(), 0, maxLiveUrgent, true); err != nil {
			t.Fatal(err)
		}
		s.journal.collector.busy <- struct{}{}
		defer func() { <-s.journal.collector.busy }()
		return s.journal.collector.needed > id
	})
	return !slices.Contains(s.journal.ids(), id)
}

// A move writes a record's key and headers again. If they counted as garbage, the collector would never come to rest.
func TestOnlyGarbageIsCollected(t *testing.T) {
	t.Parallel()
	for _, size := range recordSizes[:tier.Share(len(recordSizes))] {
		t.Run(fmt.Sprintf("key=%d,value=%d", size.key, size.value), func(t *testing.T) {
			path, opt := t.TempDir(), Options{Durability: OS, Partitions: 4}
			s, d := openTest(t, path, opt)
			expect := func(when string, want bool) {
				t.Helper()
				if got := collectEagerly(t, s); got != want {
					all, live := s.journal.size()
					t.Fatalf("%s: collected %v, want %v; %d of %d bytes are live", when, got, want, live, all)
				}
			}
			mergeSized(t, s, size.key, size.value, 1)
			putHint(t, s, nodeA, sizedKey(1, size.key), bigObject(7, 1, size.value))
			expect("each key was written once", false)
			closeTest(t, s, d)
			s, _ = openTest(t, path, opt)
			expect("after a restart", false)

			mergeSized(t, s, size.key, size.value, 2)
			expect("each key was replaced", true)
			expect("after the replaced values were collected", false)

			if err := s.Drop(t.Context(), []int{0}); err != nil { // as when another node has joined
				t.Fatal(err)
			}
			expect("a quarter was dropped", true)
			expect("after the dropped values were collected", false)
		})
	}
}

// Small values live in the index, so their copies in the journal are garbage. Large values beside them move once.
func TestSmallValuesMakeLargeOnesMoveOnce(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, Partitions: 4})
	mergeSized(t, s, 200, 10, 1)
	mergeSized(t, s, 201, journalLeast, 1)
	if first, second := collectEagerly(t, s), collectEagerly(t, s); !first || second {
		t.Errorf("collected at first %v, and again %v", first, second)
	}
}
