package storage

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

var retriedKey = replica.Key{Partition: 1, Bucket: "b", Key: "k"}

// forEachRetry runs a story with a value in the index and one in the journal, minted into a record and into a hint.
func forEachRetry(t *testing.T, story func(t *testing.T, mint func(*Store) (vclock.Minted, Ack, error), held func(*Store) bool)) {
	for _, size := range []int{1, 1000} {
		for _, hint := range []bool{false, true} {
			t.Run(fmt.Sprintf("size=%d hint=%t", size, hint), func(t *testing.T) {
				w := vclock.Write{Value: []byte(noise("v", size)), ID: vclock.WriteID{Key: [16]byte{1}, Client: true}}
				whole := func(o vclock.Object) bool { return len(o.Siblings) == 1 && len(o.Siblings[0].Value) == size }
				story(t, func(s *Store) (m vclock.Minted, ack Ack, err error) {
					if hint {
						m, ack, err = s.MintHint(t.Context(), ring.NodeID{9}, retriedKey, w, nil)
					} else {
						m, ack, err = s.Mint(t.Context(), retriedKey, w, nil)
					}
					if err == nil && !whole(m.Record.Object) {
						t.Error("the object that goes to the peers lacks the value")
					}
					return m, ack, err
				}, func(s *Store) bool {
					if hint {
						o, _, _, err := s.HintsOf(retriedKey)
						return err == nil && whole(o)
					}
					return whole(get(t, s, retriedKey).Record.Object)
				})
			})
		}
	}
}

// Two attempts are in one batch, whose sync is slow and then fails. The second one finds the first, and must not be acknowledged.
func TestARetryInTheBatchOfItsFirstAttemptSharesItsFate(t *testing.T) {
	forEachRetry(t, func(t *testing.T, mint func(*Store) (vclock.Minted, Ack, error), _ func(*Store) bool) {
		s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, Shards: 1})
		syncing, release := make(chan struct{}), make(chan struct{})
		var syncs atomic.Int32
		spySync(s, func(f segmentFile) error {
			if syncs.Add(1) > 1 {
				return syscall.EIO
			}
			close(syncing)
			<-release
			return f.Sync()
		})
		other := make(chan error, 1)
		s.MergeAsync(replica.Key{Partition: 1, Bucket: "b", Key: "other"}, peerObject(7, 1, "x"), replica.MergeOptions{}, time.Minute, func(_ Ack, err error) { other <- err })
		<-syncing
		errs := make(chan error, 2)
		for range 2 {
			go func() { _, _, err := mint(s); errs <- err }()
		}
		for i := 0; len(s.shards[0].queue) < 2 && i < 5000; i++ {
			time.Sleep(time.Millisecond)
		}
		close(release)
		must(t, <-other)
		for range 2 {
			if err := <-errs; !errors.Is(err, ErrCommit) {
				t.Errorf("an attempt ends with %v", err)
			}
		}
	})
}

// The commit of the first attempt fails, and reads show it all the same. The retry is committed before it is acknowledged.
func TestARetryAfterAVisibleFailedCommitIsWrittenAgain(t *testing.T) {
	forEachRetry(t, func(t *testing.T, mint func(*Store) (vclock.Minted, Ack, error), held func(*Store) bool) {
		var f faults
		s := openMemory(t, Options{Commit: f.commit, Shards: 1})
		f.set(func(commit func() error) error { return errors.Join(commit(), errDisk) })
		if _, _, err := mint(s); !errors.Is(err, ErrCommit) {
			t.Fatal(err)
		}
		commits := 0
		f.set(func(commit func() error) error { commits++; return commit() })
		if m, _, err := mint(s); err != nil || !m.Existing || commits != 1 {
			t.Errorf("existing: %t, %v after %d commits", m.Existing, err, commits)
		}
		if !held(s) {
			t.Error("the retry is acknowledged, and the store does not show it")
		}
	})
}

// The sync of the first attempt fails, and the process is killed. The next start finds the frame in the page cache, and acknowledges the retry. Then the
// power is cut: the frame is there only if that start has written it again.
func TestARetryAfterAKillBeforeTheSyncOutlivesAPowerCut(t *testing.T) {
	forEachRetry(t, func(t *testing.T, mint func(*Store) (vclock.Minted, Ack, error), held func(*Store) bool) {
		path, restarted, image := t.TempDir(), t.TempDir(), t.TempDir()
		s, d := openTest(t, path, Options{Partitions: 4})
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "first"}, "v")
		from := s.journal.at.end.Load()
		spySync(s, func(segmentFile) error { return syscall.EIO })
		if _, _, err := mint(s); !errors.Is(err, ErrCommit) {
			t.Fatal(err)
		}
		unwritten := extentInFile{segmentName(s.journal.at.id), from, s.journal.at.end.Load()}
		copyDir(t, path, restarted)
		closeTest(t, s, d)

		again := false
		s, _ = openTest(t, restarted, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return watchedWrites{f, from, &again} }})
		if m, ack, err := mint(s); err != nil || !m.Existing || !ack.Fsynced {
			t.Fatal(m.Existing, ack.Fsynced, err)
		}
		copyDir(t, restarted, image)
		if !again {
			journalDamage{unwritten, "zeros"}.apply(t, image)
		}
		if s, _ = openTest(t, image, Options{Partitions: 4}); !held(s) {
			t.Error("the acknowledged retry is gone")
		}
	})
}
