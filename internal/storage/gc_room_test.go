package storage

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/vclock"
)

// A segment gives its room back only when all that is needed has left it. On a disk without room for that, moving a part would use up what is
// kept for deletes, which are the way out.
func TestCollectionLeavesTheRoomForDeletes(t *testing.T) {
	const keys, size, room = 40, 256 << 10, 6 << 20
	var store atomic.Pointer[Store] // set: the disk has capacity bytes for the journal
	var capacity atomic.Int64
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, Partitions: 8, MinFree: 256 << 20, Statfs: func(string) (uint64, uint64, error) {
		if s := store.Load(); s != nil {
			used, _ := s.journal.since(0)
			return uint64(capacity.Load() - used), 1 << 30, nil // the guard keeps no room for so large a segment
		}
		return 100 << 30, 100 << 30, nil
	}})
	<-s.forest.built
	key := func(i int) replica.Key { return replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)} }
	for i := range keys + keys/2 { // a third is garbage
		put(t, s, key(i%keys), noise("v", size))
	}
	if err := s.collectTo(t.Context(), 0, 0, true); err != nil { // a crash does not need the segment any more
		t.Fatal(err)
	}
	first := s.journal.ids()[0]
	used, _ := s.journal.since(0)
	s.guard.Measure()
	capacity.Store(used + int64(s.guard.Mark(diskguard.Nothing)) + room)
	store.Store(s)
	for range 20 {
		s.guard.Measure()
		if err := s.collectTo(t.Context(), 0, maxLiveUrgent, false); !errors.Is(err, ErrFull) {
			t.Fatalf("collecting without room: %v", err)
		}
	}
	if now, _ := s.journal.since(0); now-used >= size {
		t.Errorf("%d KiB were moved, and nothing was given back", (now-used)>>10)
	}
	// Halfway through the deletes the rest of the segment fits. A collection in the background would then borrow their room until it ends.
	s.journal.collector.busy <- struct{}{}
	for i := 2; i < keys; i++ {
		if _, _, err := s.Mint(t.Context(), key(i), vclock.Write{Deleted: true, LastWriteWins: true}, nil); err != nil {
			t.Errorf("deleting key %d: %v", i, err)
		}
	}
	<-s.journal.collector.busy
	if err := s.collectTo(t.Context(), 0, maxLiveUrgent, false); err != nil || s.journal.ids()[0] == first {
		t.Errorf("after the deletes: segments %v, %v", s.journal.ids(), err)
	}
}

// A short disk makes the store flush its memtable, again and again. Deletes arrive at each step of such a flush.
func TestAFlushLeavesTheRoomForDeletes(t *testing.T) {
	const keys = 20 // more than a flush has steps
	s, leave := openShrinkable(t, Options{})
	for i := range keys {
		put(t, s, numberedKey(i), noise("v", 4<<10))
	}
	leave(diskguard.NoUpkeep, 2<<20)
	deleted := 0
	must(t, s.index.Flush(t.Context(), func() error {
		if s.guard.Measure(); deleted < keys {
			mustMint(t, s, numberedKey(deleted), vclock.Write{Deleted: true, LastWriteWins: true})
			deleted++
		}
		return nil
	}))
}
