package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// checkSums waits until all sums are ready, and compares them with the records' digests.
func checkSums(tb testing.TB, s *Store) {
	tb.Helper()
	s.snapshots.refresh() // damage was done behind the store's back
	txn := s.index.Snapshot()
	defer txn.Discard()
	defer checkContents(tb, s, txn)
	for p := range s.opt.Partitions {
		poll.Eventually(tb, 20*time.Second, "sums", func() bool { _, ready := s.Root(p); return ready })
		got, _ := s.LeafSums(p)
		var want [replica.Leaves]sum
		var root sum
		err := txn.Each(partitionKey(spaceObject, p), func(key, _ []byte) error {
			k, err := record.DecodeKey(key)
			if err != nil {
				return err
			}
			st, err := s.Get(k)
			d := sumOf(st.Record.Digest(k.Bucket, k.Key))
			if errors.Is(err, ErrCorrupt) {
				d = headlessTally(key).sum
			} else if st.Incomplete {
				d = headerTally(key, record.Header{Incomplete: true, Digest: st.Digest}).sum
			}
			want[leafOf(key)] = want[leafOf(key)].add(d)
			root = root.add(d)
			return nil
		})
		if err != nil {
			tb.Fatal(err)
		}
		if r, _ := s.Root(p); r != root.bytes() {
			tb.Errorf("partition %d: root %x, want %x", p, r, root.bytes())
		}
		for i := range want {
			if got[i] != want[i].bytes() {
				tb.Errorf("partition %d leaf %d: %x, want %x", p, i, got[i], want[i].bytes())
			}
		}
	}
}

func TestSumArithmetic(t *testing.T) {
	max := sum{^uint64(0), ^uint64(0)}
	for _, c := range []struct{ a, b, sum sum }{
		{sum{0, 1}, sum{0, 2}, sum{0, 3}},
		{sum{0, ^uint64(0)}, sum{0, 1}, sum{1, 0}},
		{max, sum{0, 1}, sum{}},
		{max, max, sum{^uint64(0), ^uint64(0) - 1}},
	} {
		if got := c.a.add(c.b); got != c.sum || c.sum.sub(c.b) != c.a {
			t.Errorf("%x + %x = %x, want %x", c.a, c.b, got, c.sum)
		}
	}
}

// The sums are what a recount from the disk gives, whatever happened: writes of every kind at once, commits that
// failed and show or not, recounts in between, a rebuild that races with writes. With damage done behind the store's
// back, after a recount.
func TestSumsEqualARecount(t *testing.T) {
	for name, damage := range map[string]bool{"sound": false, "damaged": true} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			var failing atomic.Bool
			var n atomic.Int32
			hook := func(commit func() error) error {
				if !failing.Load() {
					return commit()
				}
				switch n.Add(1) % 8 { // never several in a row for long
				case 1:
					return errDisk
				case 5:
					return errors.Join(commit(), errDisk)
				}
				return commit()
			}
			o := Options{Durability: OS, Shards: 2, Partitions: 4, Commit: hook}
			s, d := openTest(t, path, o)
			failing.Store(true)
			writeAtOnce(t, s, damage, 100)
			failing.Store(false)
			for range 3 {
				for p := 0; p < 4 && damage; p++ {
					if _, err := s.Recount(t.Context(), p); err != nil {
						t.Fatal(err)
					}
				}
				checkSums(t, s)
				checkHintCounts(t, s)
				closeTest(t, s, d)
				s, d = openTest(t, path, o)
				writeAtOnce(t, s, damage, 30)
			}
		})
	}
}

// writeAtOnce has some goroutines write, remove and recount at random.
func writeAtOnce(t *testing.T, s *Store, damage bool, writes int) {
	var wg sync.WaitGroup
	for w := range uint64(6) {
		r := rand.New(rand.NewPCG(w, uint64(writes)))
		wg.Go(func() {
			for i := range writes {
				err := writeSomething(s, r, i, damage)
				for _, expected := range []error{ErrCommit, ErrCorrupt, ErrIncomplete} {
					if errors.Is(err, expected) {
						err = nil
					}
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

func writeSomething(s *Store, r *rand.Rand, i int, damage bool) (err error) {
	ctx := context.Background()
	k := replica.Key{Partition: r.IntN(5), Bucket: "b", Key: fmt.Sprint("key", r.IntN(60))} // one partition has no sums
	switch r.IntN(11) {
	case 0, 1, 2, 3:
		w := vclock.Write{Value: fmt.Append(nil, i), LastWriteWins: true, Deleted: r.IntN(4) == 0}
		_, _, err = s.Mint(ctx, k, w, nil)
	case 4, 5, 6:
		o := peerObject(byte(r.IntN(5)), uint64(r.IntN(9)+1), "x")
		_, err = s.Merge(ctx, k, o, replica.MergeOptions{Heal: r.IntN(2) == 0})
	case 7:
		_, err = s.PutHint(ctx, nodeA, k, peerObject(1, uint64(i+1), "x"), 0)
	case 8:
		var st Stored
		if st, err = s.Get(k); err == nil {
			_, err = s.Remove(ctx, k.Partition, 0, []replica.Statement{{Key: k, Digest: st.Digest}})
		}
	case 9:
		if damage {
			key := record.EncodeKey(k)
			return updateRaw(s, func(txn *update) error {
				if _, found, err := txn.Get(key); err != nil || !found {
					return err // there is nothing to damage
				}
				return txn.Set(key, []byte("damaged"))
			})
		}
		fallthrough
	case 10:
		var n int
		if n, err = s.Recount(ctx, r.IntN(4)); n != 0 && !damage {
			err = fmt.Errorf("%d leaves were wrong", n)
		}
	}
	return err
}

// What is written while the trees are built counts once, whether the build has been there or not.
func TestBuildBesideWrites(t *testing.T) {
	path := t.TempDir()
	o := Options{Durability: OS, Partitions: 64}
	s, d := openTest(t, path, o)
	key := func(i int) replica.Key { return replica.Key{Partition: i % 64, Bucket: "b", Key: fmt.Sprint(i)} }
	for i := range 640 {
		if _, err := s.Merge(t.Context(), key(i), peerObject(1, 1, "x"), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	closeTest(t, s, d)
	s, _ = openTest(t, path, o)
	s.forest.counting <- struct{}{} // the build stands, at wherever it has come to
	for i := range 1280 {
		if _, err := s.Merge(t.Context(), key(i), peerObject(1, 2, "y"), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	done, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Recount(done, 3); !errors.Is(err, context.Canceled) {
		t.Error("two count at once:", err)
	}
	<-s.forest.counting
	if _, err := s.Recount(t.Context(), 63); err != nil { // a recount may come before the build
		t.Fatal(err)
	}
	checkSums(t, s)
	for p := range 64 {
		if n, err := s.Recount(t.Context(), p); n != 0 || err != nil {
			t.Errorf("recount of %d: %d leaves, %v", p, n, err)
		}
	}
}

// What is written between the snapshot of a recount and its end counts once.
func TestRecountBesideWrites(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	k, other := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, replica.Key{Partition: 1, Bucket: "b", Key: "other"}
	put(t, s, k, "x")
	put(t, s, other, "x")
	checkSums(t, s)
	for i, lost := range []bool{false, true} {
		if lost {
			edit(t, s, record.EncodeKey(other), func([]byte) []byte { return nil })
		}
		txn, m, err := s.still(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		put(t, s, k, "while it counts")
		put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}, "new")
		if n, err := s.recount(t.Context(), 1, txn, m, everyValue); n.Differences != i || err != nil {
			t.Errorf("%d leaves were wrong, %v, want %d", n.Differences, err, i)
		}
		checkSums(t, s)
	}
}

// A record that is silently lost, or altered, is found by a recount; a corrupt one that is written over by the shard.
func TestRecountFindsWhatDiffers(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	k, other := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, replica.Key{Partition: 1, Bucket: "b", Key: "other"}
	put(t, s, k, "x")
	put(t, s, other, "x")
	checkSums(t, s)
	before, _ := s.Root(1)
	edit(t, s, record.EncodeKey(k), func([]byte) []byte { return nil })
	for i, want := range []int{1, 0} {
		if n, err := s.Recount(t.Context(), 1); n != want || err != nil {
			t.Errorf("recount %d: %d, %v, want %d", i, n, err, want)
		}
	}
	if after, ready := s.Root(1); !ready || after == before {
		t.Error("the lost record still counts")
	}
	// The old record of a write cannot be read: nobody knows what it counted for.
	edit(t, s, record.EncodeKey(other), func(b []byte) []byte { b[record.LeastHeaderSize-1] ^= 1; return b })
	if _, err := s.Merge(t.Context(), other, peerObject(7, 1, "healed"), replica.MergeOptions{Heal: true}); err != nil {
		t.Fatal(err)
	}
	checkSums(t, s)
	// Damaged, and replaced by what may not be all: the sum differs from the peers' until it is healed.
	edit(t, s, record.EncodeKey(other), func(b []byte) []byte { b[record.LeastHeaderSize-1] ^= 1; return b })
	if _, err := s.Merge(t.Context(), other, peerObject(7, 1, "healed"), replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	checkSums(t, s)
	if root, _ := s.Root(1); root == (replica.Sum{}) {
		t.Error("an incomplete record passes for absent")
	}
	if _, err := s.Merge(t.Context(), other, peerObject(7, 1, "healed"), replica.MergeOptions{Heal: true}); err != nil {
		t.Fatal(err)
	}
	checkSums(t, s)
	if root, _ := s.Root(1); root != replica.Sum(get(t, s, other).Digest) {
		t.Errorf("root %x, want the digest of the only record", root)
	}
	for _, p := range []int{-1, 2} {
		if _, err := s.Recount(t.Context(), p); !errors.Is(err, ErrKey) {
			t.Error(err)
		}
		if _, ready := s.Root(p); ready {
			t.Error("sums of no partition are ready")
		}
		if _, ready := s.LeafSums(p); ready {
			t.Error("sums of no partition are ready")
		}
	}
}

func TestKeys(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	want := make(map[string]vclock.Digest)
	for i := range 300 {
		k := replica.Key{Partition: 1, Bucket: fmt.Sprint("b", i%3), Key: fmt.Sprint(i)}
		_, ack := put(t, s, k, "x")
		want[k.Bucket+"/"+k.Key] = ack.Digest
	}
	put(t, s, replica.Key{Partition: 0, Bucket: "b0", Key: "elsewhere"}, "x")
	put(t, s, replica.Key{Partition: 2, Bucket: "b0", Key: "elsewhere"}, "x")
	pages := func(leaf, limit int) (all []replica.KeyEntry) {
		var at replica.Cursor
		for more := true; more; {
			var page []replica.KeyEntry
			var err error
			if page, at, more, err = s.Keys(t.Context(), 1, leaf, at, limit); err != nil {
				t.Fatal(err)
			}
			if len(page) > limit {
				t.Fatalf("%d entries, limit %d", len(page), limit)
			}
			all = append(all, page...)
		}
		return all
	}
	for _, limit := range []int{1, 7, 300, 10_000} {
		all := pages(-1, limit)
		if len(all) != len(want) {
			t.Errorf("limit %d: %d keys, want %d", limit, len(all), len(want))
		}
		if !slices.IsSortedFunc(all, func(a, b replica.KeyEntry) int {
			return slices.Compare([]string{a.Bucket, a.Key}, []string{b.Bucket, b.Key})
		}) {
			t.Error("not sorted")
		}
		for _, e := range all {
			if e.Digest != want[e.Bucket+"/"+e.Key] || e.Incomplete || e.Corrupt || e.Removing {
				t.Errorf("entry %+v", e)
			}
		}
	}
	sums, _ := s.LeafSums(1)
	used := 0
	for leaf := range replica.Leaves {
		var total sum
		for _, e := range pages(leaf, 2) {
			total = total.add(sumOf(e.Digest))
			used++
		}
		if total.bytes() != sums[leaf] {
			t.Errorf("leaf %d: its keys sum up to %x, not %x", leaf, total.bytes(), sums[leaf])
		}
	}
	if used != len(want) {
		t.Errorf("the leaves have %d keys, want %d", used, len(want))
	}
	bad, worse := replica.Key{Partition: 1, Bucket: "b0", Key: "0"}, replica.Key{Partition: 1, Bucket: "b0", Key: "3"}
	edit(t, s, record.EncodeKey(bad), func(b []byte) []byte { return b[:9] })
	edit(t, s, record.EncodeKey(worse), func(b []byte) []byte { return b[:9] })
	if _, err := s.Merge(t.Context(), worse, peerObject(7, 1, "x"), replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, e := range pages(-1, 1000) {
		if e.Corrupt != (e.Bucket == bad.Bucket && e.Key == bad.Key) || e.Incomplete != (e.Bucket == worse.Bucket && e.Key == worse.Key) {
			t.Errorf("entry %+v", e)
		}
	}
	if _, _, _, err := s.Keys(t.Context(), 1<<16, -1, replica.Cursor{}, 0); !errors.Is(err, ErrKey) {
		t.Error(err)
	}
}

// The leaf of a key is part of the protocol between nodes: it must never change.
func TestLeafGolden(t *testing.T) {
	var got []byte
	for i := range 32 {
		got = append(got, byte(leafOf(record.EncodeKey(replica.Key{Partition: i, Bucket: "bücket", Key: fmt.Sprint("key", i)}))))
	}
	checkGolden(t, "leaves.hex", got)
	a, b := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, replica.Key{Partition: 2, Bucket: "b", Key: "k"}
	if leafOf(record.EncodeKey(a)) != leafOf(record.EncodeKey(b)) {
		t.Error("the leaf depends on the partition")
	}
}

// A value that could not be read during a recount does not pass for absent in the sums.
func TestSumsAfterAPassingReadError(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4})
	<-s.forest.built
	var failing atomic.Bool
	s.journal.at.file = failingReads{s.journal.at.file, &failing}
	k, o := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, peerObject(7, 1, noise("v", 1000))
	_, err := s.Merge(t.Context(), k, o, replica.MergeOptions{Cold: true})
	must(t, err)
	failing.Store(true)
	_, err = s.Recount(t.Context(), 1)
	must(t, err)
	failing.Store(false)
	_, err = s.Merge(t.Context(), k, o, replica.MergeOptions{Heal: true})
	must(t, err)
	if !get(t, s, k).Found {
		t.Fatal("not found")
	}
	if got, ready := s.Root(1); ready && got == (replica.Sum{}) {
		t.Error("the root is that of an empty partition")
	}
}

// A record whose header is damaged has no digest. It does not pass for absent either, and is gone from the sums once it is healed.
func TestSumsOfADamagedHeader(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "x")
	checkSums(t, s)
	edit(t, s, record.EncodeKey(k), func(b []byte) []byte { b[record.LeastHeaderSize-1] ^= 1; return b })
	_, err := s.Recount(t.Context(), 1)
	must(t, err)
	checkSums(t, s)
	if root, _ := s.Root(1); root == (replica.Sum{}) {
		t.Error("the root is that of an empty partition")
	}
	_, err = s.Merge(t.Context(), k, peerObject(7, 1, "healed"), replica.MergeOptions{Heal: true})
	must(t, err)
	checkSums(t, s)
}
