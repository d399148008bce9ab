package storage

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/vclock"
)

// A shard is held up between its commit and the moment when it tells the records in memory. Meanwhile the space of a dropped partition is
// reclaimed. The write is acknowledged, so it can be read.
func TestReclaimBesideAShardThatIsHeldUp(t *testing.T) {
	var hold atomic.Bool
	held, release := make(chan struct{}), make(chan struct{})
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, MinFree: 1, Commit: func(commit func() error) error {
		err := commit()
		if hold.CompareAndSwap(true, false) {
			close(held)
			<-release
		}
		return err
	}})
	<-s.forest.built
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, noise("1", 1000))
	for i := range 40 {
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: fmt.Sprint(i)}, noise("x", 500_000))
	}
	must(t, s.Drop(t.Context(), []int{2}))
	get(t, s, k) // it is in memory again

	hold.Store(true)
	want, written, reclaimed := noise("2", 1000), make(chan error, 1), make(chan error, 1)
	go func() {
		_, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte(want), LastWriteWins: true}, nil)
		written <- err
	}()
	<-held
	go func() { reclaimed <- s.Reclaim(t.Context()) }()
	select {
	case err := <-reclaimed:
		reclaimed <- err
	case <-time.After(time.Second): // it waits for the shard
	}
	close(release)
	must(t, errors.Join(<-written, <-reclaimed))
	if ids := s.journal.ids(); ids[0] == 1 {
		t.Fatalf("nothing was collected: segments %v", ids)
	}
	if st, err := s.Get(k); err != nil || string(st.Record.Siblings[0].Value) != want {
		t.Errorf("the acknowledged write cannot be read: %v", err)
	}
}

// A record is pruned while its partition is being dropped. Nothing of the partition stays.
func TestPruningBesideADrop(t *testing.T) {
	var step atomic.Int32
	deleting, pruning, deleted := make(chan struct{}), make(chan struct{}), make(chan struct{})
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, Commit: func(commit func() error) error {
		if step.Load() == 0 {
			return commit()
		}
		switch step.Add(1) { // 2 is the note
		case 3: // the deletions
			close(deleting)
			select {
			case <-pruning:
			case <-time.After(time.Second):
			}
			defer close(deleted)
		case 4:
			close(pruning)
			<-deleted
		}
		return commit()
	}})
	<-s.forest.built
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	ack, err := s.Merge(t.Context(), k, worn("v", 60), replica.MergeOptions{})
	must(t, err)
	st := replica.Statement{Key: k, Digest: ack.Digest}
	if !enter(t, s, 1, 5, true, st)[0] {
		t.Fatal("not confirmed")
	}
	step.Store(1)
	dropped := make(chan error, 1)
	go func() { dropped <- s.Drop(t.Context(), []int{1}) }()
	<-deleting
	if _, err := s.Remove(t.Context(), 1, 5, []replica.Statement{st}); err != nil && !errors.Is(err, ErrDropping) {
		t.Error(err)
	}
	must(t, <-dropped)
	if got := get(t, s, k); got.Found {
		root, ready := s.Root(1)
		t.Errorf("the dropped partition holds %q; its sum is %x, ready: %v", got.Record.Siblings[0].Value, root, ready)
	}
}
