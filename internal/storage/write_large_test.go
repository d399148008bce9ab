package storage

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// bigObject is a peer's object whose values are not all alike.
func bigObject(node byte, n uint64, size int) vclock.Object {
	o := peerObject(node, n, "")
	value, rnd := make([]byte, size), rand.New(rand.NewPCG(n, uint64(node)))
	for i := 0; i+8 <= size; i += 8 {
		be64(value[i:i+8], rnd.Uint64())
	}
	o.Siblings[0].Value = value
	return o
}

func TestLargeObjects(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	k := replica.Key{Partition: 5, Bucket: "b", Key: "big"}
	merge := func(k replica.Key, o vclock.Object) Ack {
		t.Helper()
		ack, err := s.Merge(t.Context(), k, o, replica.MergeOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return ack
	}
	for n, size := range []int{24 << 20, 1 << 20, 3 << 20, journalLeast, 100} {
		o := bigObject(7, uint64(n)+1, size)
		ack := merge(k, o)
		st := get(t, s, k)
		if !st.Record.Equal(o) || st.Digest != o.Digest("b", "big") || ack.Digest != st.Digest {
			t.Fatalf("object of %d bytes reads back differently", size)
		}
		if d, err := s.Digest(k); err != nil || d.Digest != st.Digest || !d.Found {
			t.Fatalf("Digest of %d bytes = %+v, %v", size, d, err)
		}
	}
	merge(k, bigObject(8, 1, 2<<20))
	want := get(t, s, k)
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{})
	if st := get(t, s, k); st.Digest != want.Digest || !st.Record.Equal(want.Record.Object) || len(st.Record.Siblings) != 2 {
		t.Error("large object differs after a restart")
	}
}

// A batch must stay within one transaction of badger's with the smallest memtable, with the longest keys and whatever values.
func TestBatchStaysWithinATransaction(t *testing.T) {
	s := openMemory(t, Options{Shards: 1, QueueBytes: 1 << 30, tune: func(o *index.Settings) { o.Memtable = index.LeastMemtable }})
	sh := s.shards[0]
	for _, size := range []int{0, 150, 300, 3000, 200 << 10, 3 << 20} {
		b := newBatch(sh)
		n := 0
		for ; !b.full(); n++ {
			k := replica.Key{Partition: n, Bucket: fmt.Sprintf("%0*d", MaxBucket, n), Key: fmt.Sprintf("%0*d", MaxKey, size*1000+n)}
			o := &op{ctx: t.Context(), k: k, key: record.EncodeKey(k), object: bigObject(7, 1, size), done: make(chan struct{}, 1), level: diskguard.NoReplica}
			b.take(o)
			if o.err != nil {
				t.Fatal(o.err)
			}
		}
		if err := b.commit(); err != nil {
			t.Errorf("%d values of %d bytes: %v", n, size, err)
		}
		if n < 2 && size < batchBytes {
			t.Errorf("%d values of %d bytes", n, size)
		}
		b.end()
	}
}

// Who reads a large object while it is replaced sees the one or the other, and all of it.
func TestReadsBesideReplacement(t *testing.T) {
	s := openMemory(t, Options{})
	k := replica.Key{Partition: 5, Bucket: "b", Key: "big"}
	objects := []vclock.Object{bigObject(7, 1, 1<<20), bigObject(7, 2, 900<<10), bigObject(7, 3, 100)}
	known := make(map[vclock.Digest]bool)
	for _, o := range objects {
		known[o.Digest("b", "big")] = true
	}
	if _, err := s.Merge(t.Context(), k, objects[0], replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for {
				st, err := s.Get(k)
				if err != nil || !st.Found || !known[st.Digest] || st.Record.Digest("b", "big") != st.Digest {
					t.Errorf("found %v %x, %v", st.Found, st.Digest, err)
					return
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}
	for _, o := range objects {
		if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{}); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	wg.Wait()
}
