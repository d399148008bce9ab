package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// What is kept in memory is what the disk has, whatever was done at once: writes, failing commits, removals, and reads
// that keep what they have read.
func TestTheCacheShowsWhatTheDiskShows(t *testing.T) {
	var failing atomic.Bool
	var n atomic.Int32
	o := Options{Durability: OS, Shards: 2, Partitions: 4, CacheBytes: 96 << 10, Commit: func(commit func() error) error {
		if !failing.Load() {
			return commit()
		}
		switch n.Add(1) % 8 {
		case 1:
			return errDisk
		case 5:
			return errors.Join(commit(), errDisk)
		}
		return commit()
	}}
	s, _ := openTest(t, t.TempDir(), o)
	for round := range 20 {
		failing.Store(true)
		var readers, writers sync.WaitGroup
		stop := make(chan struct{})
		for r := range uint64(3) {
			readers.Go(func() {
				for r := rand.New(rand.NewPCG(r, 1)); ; {
					select {
					case <-stop:
						return
					default:
						_, _ = s.Get(replica.Key{Partition: r.IntN(5), Bucket: "b", Key: fmt.Sprint("key", r.IntN(60))}) // damage is none of its business
						// With one processor the writers would wait for each reader's whole turn.
						runtime.Gosched()
					}
				}
			})
		}
		writers.Go(func() { writeAtOnce(t, s, false, 30) })
		writers.Wait()
		close(stop)
		readers.Wait()
		failing.Store(false)
		if round%5 == 4 {
			if err := s.Drop(t.Context(), []int{round % 4}); err != nil {
				t.Fatal(err)
			}
		}
		for p := range 5 {
			for i := range 60 {
				k := replica.Key{Partition: p, Bucket: "b", Key: fmt.Sprint("key", i)}
				sawSame(t, s, k)
			}
		}
	}
	if s.cache.Bytes() == 0 {
		t.Error("nothing was kept")
	}
}

// fillAnew begins what Open does: the snapshot is older than any write from now on.
func fillAnew(s *Store) index.Txn {
	s.cache.Clear()
	s.cache.BeginFill()
	return s.index.Snapshot()
}

// fillFrom fills the cache by a snapshot, as the count of all records does, and returns how many it took.
func fillFrom(s *Store, before index.Txn) (kept int, err error) {
	defer before.Discard()
	c, err := s.newCensus(before, s.groups(), []byte{spaceObject})
	if err != nil {
		return 0, err
	}
	defer c.it.Close()
	c.fills = true
	_, err = c.count(context.Background(), []byte{spaceObject}, -1)
	return c.kept, err
}

// What the count of all records keeps in memory is what the disk has, whatever is written, fails, is removed and dropped before
// and while it comes to it.
func TestTheCacheIsFilledWithWhatTheDiskShows(t *testing.T) {
	var failing atomic.Bool
	var n atomic.Int32
	o := Options{Durability: OS, Shards: 2, Partitions: 4, Commit: func(commit func() error) error {
		switch {
		case failing.Load() && n.Add(1)%8 == 1:
			return errDisk
		case failing.Load() && n.Load()%8 == 5:
			return errors.Join(commit(), errDisk)
		}
		return commit()
	}}
	s, _ := openTest(t, t.TempDir(), o)
	<-s.forest.built
	kept := 0
	for round := range 40 {
		before := fillAnew(s)
		failing.Store(true)
		writes := round % 20
		if round%3 == 0 { // all of them are before
			writeAtOnce(t, s, false, writes)
			writes = 0
		}
		if round%5 == 4 { // all that the snapshot shows of a partition is gone
			writeAtOnce(t, s, false, writes)
			failing.Store(false)
			if err := s.Drop(t.Context(), []int{round % 4}); err != nil {
				t.Fatal(err)
			}
			writes = 0
		}
		var filling sync.WaitGroup
		filling.Go(func() {
			k, err := fillFrom(s, before)
			if kept += k; err != nil {
				t.Error(err)
			}
		})
		writeAtOnce(t, s, false, writes)
		failing.Store(false)
		filling.Wait()
		s.cache.EndFill()
		for p := range 5 {
			for i := range 60 {
				sawSame(t, s, replica.Key{Partition: p, Bucket: "b", Key: fmt.Sprint("key", i)})
			}
		}
	}
	if kept == 0 {
		t.Error("nothing was kept")
	}
}

// A restarted store has its records in memory once it has counted them, as far as there is room.
func TestTheCacheIsFilledAtTheStart(t *testing.T) {
	const keys = 500
	path := t.TempDir()
	o := Options{Durability: OS, Partitions: 4, CacheBytes: 4 << 20}
	s, d := openTest(t, path, o)
	key := func(i int) replica.Key { return replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)} }
	for i := range keys {
		put(t, s, key(i), noise("v", 1000))
	}
	closeTest(t, s, d)
	s, d = openTest(t, path, o)
	<-s.forest.built
	for i := range keys {
		if _, found := s.Recent(key(i), vclock.Digest{}, false); !found {
			t.Fatalf("key %d is not in memory", i)
		}
		sawSame(t, s, key(i))
	}
	closeTest(t, s, d)
	o.CacheBytes = 64 << 10
	s, _ = openTest(t, path, o)
	<-s.forest.built
	if n := s.cache.Bytes(); n > o.CacheBytes || n < o.CacheBytes/2 {
		t.Errorf("%d bytes are kept, of %d", n, o.CacheBytes)
	}
}

func sawSame(t *testing.T, s *Store, k replica.Key) {
	t.Helper()
	memory, err1 := s.Get(k)
	disk, err2 := s.Peek(k)
	if (err1 == nil) != (err2 == nil) || memory.Digest != disk.Digest || memory.Found != disk.Found ||
		memory.Record.Own != disk.Record.Own || !memory.Record.Object.Equal(disk.Record.Object) || memory.Incomplete != disk.Incomplete {
		t.Fatalf("%v: %+v %v in memory, %+v %v on the disk", k, memory, err1, disk, err2)
	}
}

func TestTheCacheIsBounded(t *testing.T) {
	const limit = 64 << 10
	s := openMemory(t, Options{Durability: OS, CacheBytes: limit})
	value := noise("v", 1000)
	key := func(i int) replica.Key { return replica.Key{Partition: 0, Bucket: "b", Key: fmt.Sprint(i)} }
	for i := range 1000 {
		put(t, s, key(i), value)
		if n := s.cache.Bytes(); n > limit {
			t.Fatalf("%d bytes after %d writes", n, i)
		}
	}
	if n := s.cache.Bytes(); n < limit/2 {
		t.Errorf("only %d bytes of %d are used", n, limit)
	}
	if _, _, found := s.cache.Get(record.EncodeKey(key(999)), nil); !found {
		t.Error("what was written last is not kept")
	}
	if _, _, found := s.cache.Get(record.EncodeKey(key(0)), nil); found {
		t.Error("what was written first is kept")
	}
	// What nobody has asked for takes nobody's place, but is not missed in a record that is kept.
	for i := range 1000 {
		if _, err := s.Merge(t.Context(), key(i), peerObject(1, 1, value), replica.MergeOptions{Cold: true}); err != nil {
			t.Fatal(err)
		}
	}
	st := get(t, s, key(999))
	if len(st.Record.Siblings) != 2 {
		t.Errorf("%d siblings of a record that was kept and merged into", len(st.Record.Siblings))
	}
	if _, _, found := s.cache.Get(record.EncodeKey(key(0)), nil); found {
		t.Error("a cold record was kept")
	}
	off := openMemory(t, Options{Durability: OS, CacheBytes: -1})
	put(t, off, key(1), value)
	get(t, off, key(1))
	if n := off.cache.Bytes(); n != 0 {
		t.Errorf("%d bytes in a cache that is off", n)
	}
}

// onDisk returns what badger has of a key.
func onDisk(t *testing.T, s *Store, k replica.Key) (l loaded) {
	t.Helper()
	edit(t, s, record.EncodeKey(k), func(v []byte) []byte { l.value = bytes.Clone(v); return v })
	var err error
	l.header, _, err = record.Decode(record.EncodeKey(k), l.value)
	must(t, err)
	return l
}

// A damaged record is found and healed although what it held is still in memory.
func TestDamageUnderTheCacheIsHealed(t *testing.T) {
	s := openMemory(t, Options{Durability: OS, Partitions: 4})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "x")
	object := get(t, s, k).Record.Object.Clone()
	before, _ := s.Root(1)
	was := onDisk(t, s, k)
	edit(t, s, record.EncodeKey(k), func([]byte) []byte { return []byte("damaged") })
	s.cache.Put(record.EncodeKey(k), cache.Record{Header: was.header, Payload: was.value[was.header.Len():]}, false) // as if the damage had been done by the disk
	if _, err := s.Recount(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if root, _ := s.Root(1); root == before {
		t.Fatal("the damage is not in the sums")
	}
	if _, err := s.Get(k); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the damage was found, and a read still shows the record: %v", err)
	}
	if _, err := s.Merge(t.Context(), k, object, replica.MergeOptions{Heal: true}); err != nil {
		t.Fatal(err)
	}
	sawSame(t, s, k)
	if st := get(t, s, k); st.Incomplete || len(st.Record.Siblings) != 1 {
		t.Errorf("not healed: %+v", st)
	}
}

// A reader that read badger before a write and comes after it must not put back what the write replaced.
func TestAReadThatWasOvertakenKeepsNothing(t *testing.T) {
	s := openMemory(t, Options{Durability: OS})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	key := record.EncodeKey(k)
	put(t, s, k, "old")
	old := onDisk(t, s, k)
	s.cache.Forget(key)
	_, moment, _ := s.cache.Get(key, nil)
	put(t, s, k, "new")
	s.cache.Forget(key)
	s.cache.Keep(key, old.cached(), moment)
	sawSame(t, s, k)
	_, moment, _ = s.cache.Get(key, nil)
	get(t, s, k)
	s.cache.Keep(key, old.cached(), moment-1)
	sawSame(t, s, k)
	if _, _, found := s.cache.Get(key, nil); !found {
		t.Error("a read that nothing overtook keeps nothing")
	}
}
