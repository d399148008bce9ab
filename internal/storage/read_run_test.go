package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// neighbourMerges returns merges of n keys that follow each other in one partition.
func neighbourMerges(p int, bucket string, n, size int) (merges []replica.Merge, keys []replica.Key) {
	for i := range n {
		k := replica.Key{Partition: p, Bucket: bucket, Key: fmt.Sprintf("key-%04d", i)}
		merges = append(merges, replica.Merge{Key: k, Object: peerObject(1, 1, k.Key+strings.Repeat("v", size))})
		keys = append(keys, k)
	}
	return merges, keys
}

func storeNeighbours(t *testing.T, s *Store, p int, bucket string, n, size int) []replica.Key {
	t.Helper()
	merges, keys := neighbourMerges(p, bucket, n, size)
	must(t, errors.Join(s.MergeAll(t.Context(), merges)...))
	return keys
}

func flipLastBit(b []byte) []byte {
	b = slices.Clone(b)
	b[len(b)-1] ^= 1
	return b
}

// Whatever the store holds, and whichever keys are asked for, a run has only what Peek returns for whole records.
func TestARunEqualsSingleReads(t *testing.T) {
	read := 0
	for seed := range tier.AllSeeds(8) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		s := openMemory(t, Options{Partitions: 4})
		all := storeAtRandom(t, s, rnd)
		for range 200 {
			var keys []replica.Key
			for i, gaps := rnd.IntN(len(all)), 1+rnd.IntN(3)*rnd.IntN(8); i < len(all); i += 1 + rnd.IntN(gaps) {
				keys = append(keys, all[i])
				if rnd.IntN(50) == 0 {
					keys = append(keys, all[rnd.IntN(i+1)])
				}
			}
			for i, got := range s.PeekRun(keys, rnd.IntN(50_000)) {
				st, err := s.Peek(keys[i])
				want := replica.Copy{Object: st.Record.Object, Digest: st.Digest, Round: st.Round}
				if err != nil || !st.Found || st.Incomplete || !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d, %v: the run has %+v, and Peek %+v, %v", seed, keys[i], got, st, err)
				}
				read++
			}
		}
	}
	if read < 5000 {
		t.Errorf("the runs had only %d records", read)
	}
}

// storeAtRandom returns keys in the order of the index. Some are absent, corrupt, incomplete or registers.
// Partitions differ in their rounds.
func storeAtRandom(t *testing.T, s *Store, rnd *rand.Rand) (all []replica.Key) {
	must(t, s.Number(t.Context(), []string{"bb"}))
	for slice := range 4 {
		for _, bucket := range []string{"b", "bb"} {
			for i := range rnd.IntN(60) {
				k := s.outside(replica.Key{Partition: slice, Bucket: bucket, Key: fmt.Sprintf("%02d%s", i/2, "x"[:i%2])})
				all = append(all, k)
				o := peerObject(1, 1, strings.Repeat(k.Key, rnd.IntN(150))) // in the index, or in the journal
				merge := func() {
					_, err := s.Merge(t.Context(), k, o, replica.MergeOptions{})
					must(t, err)
				}
				kind := rnd.IntN(60)
				if kind == 0 {
					continue
				}
				if kind == 1 {
					o = acceptOf(256, register.Put)
				}
				if merge(); kind == 2 || kind == 3 {
					edit(t, s, record.EncodeKey(s.at(k)), flipLastBit)
				}
				if kind == 3 {
					merge()
				}
			}
		}
		enter(t, s, slice, 1+rnd.Uint64N(9), true)
	}
	return all
}

func TestWhereARunEnds(t *testing.T) {
	s := openMemory(t, Options{Partitions: 4})
	must(t, s.Number(t.Context(), []string{"own"}))
	a, own := storeNeighbours(t, s, 1, "b", 40, 1000), storeNeighbours(t, s, 4+2, "own", 10, 0)
	locks := storeNeighbours(t, s, 3, "locks", 5, 0)
	_, err := s.Merge(t.Context(), locks[2], acceptOf(256, register.Put), replica.MergeOptions{})
	must(t, err)
	check := func(name string, keys []replica.Key, room, want int) {
		t.Helper()
		if got := len(s.PeekRun(keys, room)); got != want {
			t.Errorf("%s: %d records, want %d", name, got, want)
		}
	}
	check("several partitions", slices.Concat(own, a, locks), math.MaxInt, 55)
	check("no keys", nil, math.MaxInt, 0)
	check("no room", a, 0, 1)
	check("room for two", slices.Concat(a[:3], own), 2500, 3)
	check("a short gap", []replica.Key{a[0], a[maxGap+1], a[maxGap+2]}, math.MaxInt, 3)
	check("a long gap", []replica.Key{a[0], a[maxGap+2]}, math.MaxInt, 1)
	check("a bad key", []replica.Key{a[0], {Partition: -1, Bucket: "b", Key: "k"}}, math.MaxInt, 1)
	s.unsettled.add(record.EncodeKey(locks[2]))
	check("an unsettled register", locks, math.MaxInt, 2)
	s.drops.set(true, own[0].Partition)
	check("a partition that is being dropped", slices.Concat(a, own), math.MaxInt, 40)
	s.drops.remove(own[0].Partition)
	must(t, s.Close())
	check("a closed store", a, math.MaxInt, 0)
}

// watchedSegment calls a function once, before the next read.
type watchedSegment struct {
	segmentFile
	before *atomic.Pointer[func() error]
}

func (w watchedSegment) ReadAt(b []byte, at int64) (int, error) {
	if f := w.before.Swap(nil); f != nil {
		if err := (*f)(); err != nil {
			return 0, err
		}
	}
	return w.segmentFile.ReadAt(b, at)
}

// A run returns nothing that it has read while the partition entered a round. It leaves a value whose segment was collected to Peek.
func TestARunThatIsOvertaken(t *testing.T) {
	var before atomic.Pointer[func() error]
	path, opt := t.TempDir(), Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return watchedSegment{f, &before} }}
	s, d := openTest(t, path, opt)
	keys := storeNeighbours(t, s, 1, "b", 5, 1000)
	closeTest(t, s, d)
	s, _ = openTest(t, path, opt)
	<-s.forest.built
	for name, event := range map[string]func() error{
		"a round":      func() error { enter(t, s, 1, 7, true); return nil },
		"a collection": func() error { return os.ErrClosed },
	} {
		before.Store(&event)
		if run := s.PeekRun(keys, math.MaxInt); len(run) > 0 {
			t.Errorf("%s: %d records of round %d", name, len(run), run[0].Round)
		}
	}
	if run := s.PeekRun(keys, math.MaxInt); len(run) != 5 || run[4].Round != 7 || s.metrics.corrupt.Load() > 0 {
		t.Errorf("afterwards: %+v", run)
	}
}

func TestBulkMergeAnswersEachObject(t *testing.T) {
	s := openMemory(t, Options{Partitions: 4, Shards: 3})
	enter(t, s, 1, 5, true)
	merges, keys := neighbourMerges(1, "b", 50, 10)
	want := make([]error, len(merges))
	for i := range merges {
		merges[i].Round = 5
	}
	merges[3].Round, want[3] = 4, replica.ErrStaleRound
	merges[7].Key.Bucket, want[7] = "", ErrKey
	for i, err := range s.MergeAll(t.Context(), merges) {
		if stored := get(t, s, keys[i]).Record.Equal(merges[i].Object); !errors.Is(err, want[i]) || stored != (err == nil) {
			t.Errorf("object %d: %v, stored: %v", i, err, stored)
		}
	}
	must(t, s.Close())
	if errs := s.MergeAll(t.Context(), merges[:1]); !errors.Is(errs[0], ErrClosed) {
		t.Errorf("a closed store: %v", errs)
	}
}

// A commit hangs. The queue refuses what it has no room for, and the end of the context abandons the rest.
func TestBulkMergeBehindAStalledCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stall atomic.Bool
		release := make(chan struct{})
		s := openMemory(t, Options{Partitions: 4, QueueLen: 6, Commit: func(commit func() error) error {
			if stall.Load() {
				<-release
			}
			return commit()
		}})
		synctest.Wait()
		stall.Store(true)
		s.MergeAsync(replica.Key{Bucket: "b", Key: "first"}, peerObject(1, 1, "v"), replica.MergeOptions{}, time.Hour, func(Ack, error) {})
		time.Sleep(time.Second) // the writer loop gathers, and begins its commit
		merges, keys := neighbourMerges(1, "b", 10, 10)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { synctest.Wait(); cancel() }()
		for i, err := range s.MergeAll(ctx, merges) {
			if i < 6 && !errors.Is(err, context.Canceled) || i >= 6 && !errors.Is(err, ErrOverloaded) {
				t.Errorf("object %d: %v", i, err)
			}
		}
		close(release)
		synctest.Wait()
		for _, k := range keys {
			if get(t, s, k).Found {
				t.Errorf("%v was stored", k)
			}
		}
	})
}
