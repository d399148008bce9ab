package storage

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

var lockKey = replica.Key{Bucket: "locks", Key: "k"}

func promiseAbove(seen uint64) vclock.Object {
	var p register.Proposer
	p.Observe(seen, 0)
	_, o := p.Prepare()
	return o
}

func acceptOf(ballot uint64, kind register.Kind) vclock.Object {
	p := register.Proposer{Op: register.Op{Kind: kind, Value: make([]byte, 300)}}
	return p.Propose(ballot, register.Found{}).Object
}

func mergeLock(t *testing.T, s *Store, o vclock.Object) Ack {
	t.Helper()
	ack, err := s.Merge(t.Context(), lockKey, o, replica.MergeOptions{})
	must(t, err)
	return ack
}

func TestMergeTellsTheEarlierContext(t *testing.T) {
	s := openMemory(t, Options{Partitions: 1})
	mergeLock(t, s, acceptOf(256, register.Put))
	first, second := mergeLock(t, s, promiseAbove(256)), mergeLock(t, s, promiseAbove(256))
	if a, b := register.Promise(first.Before), register.Promise(second.Before); a != 256 || b != 512 {
		t.Errorf("promises before: %d and %d", a, b)
	}
	if len(first.Object.Siblings[0].Value) < 300 {
		t.Error("the answer to a prepare lacks the value")
	}
}

// The index shows a commit before the cache does. If a read of the index voted, a later read of the cache would go back.
func TestRegisterVotesOnlyWhenItsCommitHasSettled(t *testing.T) {
	var during atomic.Pointer[func() error]
	s := openMemory(t, Options{Partitions: 1, Commit: func(commit func() error) error {
		err := commit()
		if f := during.Swap(nil); f != nil {
			return (*f)()
		}
		return err
	}})
	check := func(when string, ballot uint64, unsettled bool) {
		for range 2 { // the first may fill the cache
			if got, err := s.Get(lockKey); err != nil || register.Ballot(got.Record.Context) != ballot || got.Unsettled != unsettled {
				t.Errorf("%s: ballot %d, unsettled %v, %v", when, register.Ballot(got.Record.Context), got.Unsettled, err)
			}
		}
	}
	mergeLock(t, s, acceptOf(256, register.Put))
	during.Store(new(func() error {
		s.snapshots.refresh()
		check("from the cache", 256, false)
		s.cache.Forget(record.EncodeKey(lockKey))
		check("from the index", 257, true)
		return nil
	}))
	mergeLock(t, s, acceptOf(257, register.Put))
	check("after the commit", 257, false)

	during.Store(new(func() error { return errors.New("input/output error") }))
	if _, err := s.Merge(t.Context(), lockKey, acceptOf(258, register.Put), replica.MergeOptions{}); !errors.Is(err, ErrCommit) {
		t.Fatal(err)
	}
	check("after a failed commit", 258, true)
	mergeLock(t, s, acceptOf(258, register.Put))
	check("written again", 258, false)
}

func TestRegisterIsReapedTwoRoundsAfterItsPromise(t *testing.T) {
	for _, o := range []vclock.Object{acceptOf(256, register.Delete), promiseAbove(0)} {
		s := openMemory(t, Options{Partitions: 1})
		mergeLock(t, s, o)
		ks, round, err := s.Candidates(t.Context(), 0, 0, time.Now(), 0)
		if err != nil || len(ks) != 1 || round != 2 {
			t.Fatalf("candidates %v for round %d, %v", ks, round, err)
		}
		if confirmed, err := s.Confirm(t.Context(), 0, true, ks); err != nil || !confirmed[0] {
			t.Errorf("no round would begin: %v", err)
		}
		if first, second := enter(t, s, 0, 1, true, ks...), enter(t, s, 0, 2, true, ks...); first[0] || !second[0] {
			t.Errorf("confirmed in round 1: %v, in round 2: %v", first, second)
		}
	}
}

func TestFullDiskTakesAnUnchangedRegister(t *testing.T) {
	const minFree = 8 << 30
	for free, want := range map[uint64][3]bool{ // by replica.Room
		7 << 30: {true, false, true},
		3 << 30: {false, false, true},
	} {
		s, _ := openTest(t, t.TempDir(), Options{Partitions: 1, MinFree: minFree, Statfs: func(string) (uint64, uint64, error) { return free, 100 << 30, nil }})
		mergeLock(t, s, promiseAbove(0))
		for room, taken := range want {
			_, err := s.Merge(t.Context(), lockKey, acceptOf(256+uint64(room), register.Put), replica.MergeOptions{Room: replica.Room(room)})
			if taken != (err == nil) || !taken && !errors.Is(err, ErrFull) {
				t.Errorf("%d GiB free, room %d: %v", free>>30, room, err)
			}
		}
	}
}
