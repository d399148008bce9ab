package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// endSegment has the store's journal go on in a new segment.
func endSegment(tb testing.TB, s *Store) {
	tb.Helper()
	if err := s.journal.end(); err != nil {
		tb.Fatal(err)
	}
}

// collectAll collects all segments that it can but the one that is written.
func collectAll(tb testing.TB, s *Store) {
	tb.Helper()
	<-s.forest.built
	s.journal.collector.busy <- struct{}{}
	defer func() { <-s.journal.collector.busy }()
	if err := s.checkpoint(true); err != nil {
		tb.Fatal(err)
	}
	want := s.journal.collector.checkpoint
	if err := s.flush(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	poll.Eventually(tb, 20*time.Second, "badger writes its memtables", func() bool {
		if err := s.checkpoint(false); err != nil {
			tb.Fatal(err)
		}
		return s.journal.collector.needed >= want
	})
	for _, id := range s.journal.ids() {
		if g := (*s.journal.segments.Load())[id]; id < s.journal.collector.needed && !g.damaged.Load() {
			if err := s.collectSegment(tb.Context(), g); err != nil {
				tb.Fatal(err)
			}
		}
	}
}

// What is still referred to survives the collection of its segment: records and hints of any size, beside writers, readers and
// later crashes.
func TestCollection(t *testing.T) {
	t.Parallel()
	for _, durability := range []Durability{Fsync, OS} {
		t.Run(durability.String(), func(t *testing.T) {
			path := t.TempDir()
			s, _ := openTest(t, path, Options{Durability: durability, Partitions: 4, CacheBytes: 64 << 10})
			const keys = 300
			key := func(i int) replica.Key { return replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)} }
			want := make([]string, keys)
			rnd := rand.New(rand.NewPCG(tier.Seed(), 0))
			var mu sync.Mutex // of want and rnd
			write := func(i int) {
				mu.Lock()
				defer mu.Unlock()
				// Some values are compressed, with or without padding.
				value := strings.Repeat(fmt.Sprint(rnd.Uint64()), 1+rnd.IntN(60)) + noise(fmt.Sprint(i), rnd.IntN(2)*rnd.IntN(400))
				put(t, s, key(i), value)
				want[i] = value
			}
			for i := range keys {
				write(i)
				if i%50 == 0 {
					endSegment(t, s)
				}
			}
			hinted := bigObject(7, 1, 5000)
			putHint(t, s, nodeA, key(1), hinted)
			stop := make(chan struct{})
			var wg sync.WaitGroup
			for w := range 4 {
				wg.Go(func() {
					for i := w; ; i = (i + 4) % keys {
						select {
						case <-stop:
							return
						default:
						}
						if w == 0 && i < keys/2 {
							write(i)
						}
						for name, read := range map[string]func(replica.Key) (Stored, error){"Get": s.Get, "Peek": s.Peek, "Digest": s.Digest} {
							if st, err := read(key(i)); err != nil || !st.Found {
								t.Errorf("%s beside the collection: %v %v", name, st.Found, err)
								return
							}
						}
					}
				})
			}
			before := s.journal.ids()
			for range 3 {
				endSegment(t, s)
				collectAll(t, s)
			}
			close(stop)
			wg.Wait()
			if after := s.journal.ids(); after[0] <= before[len(before)-2] {
				t.Errorf("segments %v, were %v", after, before)
			}
			image := t.TempDir()
			copyDir(t, path, image)
			check := func(s *Store) {
				t.Helper()
				for i := range keys {
					if st := get(t, s, key(i)); string(st.Record.Siblings[0].Value) != want[i] {
						t.Fatalf("%v has another value", key(i))
					}
				}
				if h := allHints(t, s, nodeA, 10, 0); len(h) != 1 || h[0].Corrupt || !h[0].Object.Equal(hinted) {
					t.Errorf("hints %v", h)
				}
				checkHintCounts(t, s)
				checkSums(t, s)
			}
			check(s)
			again, _ := openTest(t, image, Options{Durability: durability, Partitions: 4})
			<-again.forest.built
			check(again)
			all, live := again.journal.size()
			if sum := int64(len(encodeObject(hinted))); live <= sum || live > all {
				t.Errorf("%d bytes of %d are referred to", live, all)
			}
		})
	}
}

// What badger refers to is known to the byte, also after a restart.
func TestLiveBytes(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 4})
	live := func(s *Store) int64 { <-s.forest.built; _, live := s.journal.size(); return live }
	object := func(n uint64) vclock.Object { return bigObject(7, n, 1000*int(n)) }
	merge := func(k replica.Key, n uint64) {
		t.Helper()
		if _, err := s.Merge(t.Context(), k, object(n), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	// size is that of the change in its frame.
	size := func(key []byte, n uint64) int64 {
		header := record.LeastHeaderSize + 1 // the length of the object takes two bytes
		if key[0] == spaceHint {
			header += 41 // its age stands in the place of the own actor
		}
		return int64(changeHeader + len(key) + header + record.ReferenceSize + len(encodeObject(object(n))))
	}
	for i := range 20 {
		merge(replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)}, 1)
	}
	for i := range 10 {
		merge(replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)}, 2)
	}
	hinted := object(3)
	putHint(t, s, nodeA, replica.Key{Partition: 1, Bucket: "b", Key: "1"}, hinted)
	short := record.EncodeKey(s.at(replica.Key{Partition: 1, Bucket: "b", Key: "1"})) // the keys below 10 have the second version
	long := record.EncodeKey(s.at(replica.Key{Partition: 1, Bucket: "b", Key: "13"}))
	first, second, hint := size(long, 1), size(short, 2), size(hintKey(nodeA, short), 3)
	want := 10*first + 10*second + hint
	if got := live(s); got != want {
		t.Errorf("%d bytes, want %d", got, want)
	}
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{Partitions: 4})
	if got := live(s); got != want {
		t.Errorf("%d bytes after a restart, want %d", got, want)
	}
	if err := s.Drop(t.Context(), []int{0}); err != nil { // 5 keys, of which 3 have the second version
		t.Fatal(err)
	}
	if want -= 2*first + 3*second; live(s) != want {
		t.Errorf("%d bytes after a drop, want %d", live(s), want)
	}
	if deleted, err := s.DeleteHint(t.Context(), nodeA, replica.Key{Partition: 1, Bucket: "b", Key: "1"}, hinted.Digest("b", "1")); !deleted || err != nil {
		t.Error(deleted, err)
	}
	if want -= hint; live(s) != want {
		t.Errorf("%d bytes after the hint is gone, want %d", live(s), want)
	}
}

// The journal does not grow without end, whatever is written over and over, and gives back what was dropped.
func TestJournalStaysSmall(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "it measures")
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, Partitions: 4, MinFree: 1, Statfs: func(string) (uint64, uint64, error) {
		return 1 << 30, 2 << 30, nil // so 64 MiB of garbage
	}})
	const size = 1 << 20
	most := int64(0)
	for i := range 400 {
		if _, err := s.Merge(t.Context(), replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i % 8)}, bigObject(7, uint64(i)+1, size), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
		if i%100 == 0 {
			if err := s.collectTo(t.Context(), s.allowedGarbage(), s.allowedLive(), false); err != nil {
				t.Fatal(err)
			}
		}
		all, _ := s.journal.size()
		most = max(most, all)
	}
	if most > 300*size {
		t.Errorf("%d MiB of journal for 8 MiB of records", most>>20)
	}
	for i := range 60 {
		if _, err := s.Merge(t.Context(), replica.Key{Partition: 2, Bucket: "b", Key: fmt.Sprint("more", i)}, bigObject(7, 1, size), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Drop(t.Context(), []int{2}); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, 20*time.Second, "what was dropped is given back", func() bool {
		if err := s.Reclaim(t.Context()); err != nil {
			t.Fatal(err)
		}
		all, _ := s.journal.size()
		return all < segmentSize
	})
}

// putTogether writes keys to partition 1 in one commit, as under load.
func putTogether(t *testing.T, s *Store, keys int) {
	t.Helper()
	before := s.journal.next
	var wg sync.WaitGroup
	wg.Add(keys)
	err := s.exclusive(t.Context(), func() error {
		for i := range keys {
			s.MergeAsync(replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}, peerObject(7, 1, noise("v", 1000)), replica.MergeOptions{}, time.Hour, func(_ Ack, err error) {
				if err != nil {
					t.Error(err)
				}
				wg.Done()
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if wg.Wait(); s.journal.next != before+1 {
		t.Fatalf("%d commits", s.journal.next-before)
	}
}

// A bit that is damaged costs one record. The others of its frame are moved, wherever the frame is, and the segment stays until the
// record was healed.
func TestCollectionOfADamagedSegment(t *testing.T) {
	const keys = 200
	for _, last := range []bool{false, true} {
		t.Run(fmt.Sprintf("last frame: %v", last), func(t *testing.T) {
			s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, CacheBytes: -1})
			put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "first"}, noise("v", 1000))
			putTogether(t, s, keys)
			g := s.journal.at
			damaged := g.end.Load() - 500 // the last value
			if !last {
				put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "behind"}, noise("v", 1000))
			}
			endSegment(t, s)
			put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "next"}, "v") // so that a crash does not need the segment any more
			flipBit(t, g.file.Name(), damaged)
			collectAll(t, s)
			if (*s.journal.segments.Load())[g.id] == nil {
				t.Error("the segment is gone")
			}
			var unread []replica.Key
			for i := range keys {
				k := replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}
				if _, err := s.Get(k); errors.Is(err, ErrCorrupt) {
					unread = append(unread, k)
				} else if err != nil {
					t.Error(err)
				}
			}
			if len(unread) != 1 {
				t.Fatalf("%d records cannot be read, one bit is damaged", len(unread))
			}
			if _, err := s.Merge(t.Context(), unread[0], peerObject(7, 1, noise("v", 1000)), replica.MergeOptions{Heal: true}); err != nil {
				t.Fatal(err)
			}
			g.damaged.Store(false) // as after a start
			collectAll(t, s)
			if (*s.journal.segments.Load())[g.id] != nil {
				t.Error("nothing refers to the segment, and it is still there")
			}
			for i := range keys {
				get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)})
			}
		})
	}
}

// When a segment is lost, its records are corrupt, and none is taken for absent or for whole.
func TestLostSegment(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 4})
	lost, kept := replica.Key{Partition: 1, Bucket: "b", Key: "lost"}, replica.Key{Partition: 2, Bucket: "b", Key: "kept"}
	value := noise("v", 1000)
	put(t, s, lost, value)
	g := s.journal.at
	endSegment(t, s)
	put(t, s, kept, value)
	object := get(t, s, lost).Record.Object.Clone()
	<-s.forest.built
	whole, _ := s.Root(1)
	closeTest(t, s, d)
	if err := os.Remove(filepath.Join(path, journalName, segmentName(g.id))); err != nil {
		t.Fatal(err)
	}
	s, _ = openTest(t, path, Options{Partitions: 4})
	<-s.forest.built
	if root, _ := s.Root(1); root == whole {
		t.Error("the loss does not show in the sums")
	}
	for name, read := range map[string]func(replica.Key) (Stored, error){"Get": s.Get, "Peek": s.Peek, "Digest": s.Digest} {
		if _, err := read(lost); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		if st, err := read(kept); err != nil || !st.Found {
			t.Errorf("%s of another: %v", name, err)
		}
	}
	if _, err := s.Merge(t.Context(), lost, object, replica.MergeOptions{Heal: true}); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, 20*time.Second, "the sums are as before", func() bool { root, ready := s.Root(1); return ready && root == whole })
	get(t, s, lost)
}

// With OS, what could not be synced once is not taken for safe when the next sync succeeds, and its segments stay.
func TestSyncThatFailedOnce(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, Partitions: 4})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, noise("v", 1000))
	g := s.journal.at
	endSegment(t, s)
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "other"}, noise("v", 1000))
	broken := errors.New("broken")
	spySync(s, func(segmentFile) error { return broken })
	if err := s.syncDisk(); !errors.Is(err, broken) {
		t.Fatal(err)
	}
	spySync(s, segmentFile.Sync)
	if err := s.syncDisk(); !errors.Is(err, broken) {
		t.Errorf("again: %v", err)
	}
	if err := s.collectSegment(t.Context(), g); !errors.Is(err, broken) || (*s.journal.segments.Load())[g.id] == nil {
		t.Errorf("collected: %v", err)
	}
	if err := s.Close(); !errors.Is(err, broken) {
		t.Errorf("closed as if all were on the disk: %v", err)
	}
}

// Nothing of the journal is deleted once a commit has failed: that a partition is being dropped may not be on the disk.
func TestUnhealthyStoreCollectsNothing(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 8, CacheBytes: -1})
	<-s.forest.built
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, noise("v", 1000))
	g := s.journal.at
	endSegment(t, s)
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "k"}, "v")
	collected := make(chan error, 1)
	spySync(s, func(segmentFile) error {
		go func() { collected <- s.collectSegment(t.Context(), g) }()
		poll.Eventually(t, 20*time.Second, "the record is to be moved", func() bool { return len(s.shards[0].queue) > 0 })
		return syscall.EIO
	})
	if err := s.Drop(t.Context(), []int{1}); !errors.Is(err, ErrCommit) {
		t.Fatal(err)
	}
	err := <-collected
	if (*s.journal.segments.Load())[g.id] == nil {
		t.Errorf("the segment is gone, and that partition 1 is dropped is not on the disk: %v", err)
	}
}

// A hint is damaged. One batch has a new hint for the key that finds no room, and the collector's move of the damaged one.
func TestDamagedHintIsNotDeletedSilently(t *testing.T) {
	path := t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4, HintBytes: 4000})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	putHint(t, s, nodeA, k, peerObject(7, 1, noise("v", 1000)))
	key := hintKey(nodeA, record.EncodeKey(s.at(k)))
	txn := s.index.Snapshot()
	e, _, _ := txn.Get(key)
	x, _ := extentOf(key, e.Value)
	txn.Discard()
	g := s.journal.at
	endSegment(t, s)
	flipBit(t, filepath.Join(path, journalName, segmentName(x.Segment)), int64(x.Offset)+500)
	var wg sync.WaitGroup
	err := s.exclusive(t.Context(), func() error {
		wg.Go(func() {
			if _, err := s.PutHint(t.Context(), nodeA, k, peerObject(8, 1, noise("w", 5000)), 0); !errors.Is(err, ErrHintsFull) {
				t.Error(err)
			}
		})
		poll.Eventually(t, 20*time.Second, "the hint is queued", func() bool { return len(s.shards[0].queue) == 1 })
		wg.Go(func() {
			if err := s.collectSegment(t.Context(), g); err != nil {
				t.Error(err)
			}
		})
		poll.Eventually(t, 20*time.Second, "the move is queued", func() bool { return len(s.shards[0].queue) == 2 })
		return nil
	})
	if wg.Wait(); err != nil {
		t.Fatal(err)
	}
	if len(rawKeys(t, s, spaceHint)) == 0 && len(s.Dropped(nodeA)) == 0 {
		t.Error("the hint is gone, and its partition is not marked as dropped")
	}
}
