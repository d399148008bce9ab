package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/names"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// leaveAsEarlierRelease closes a store, and leaves its directory as a release without names would: some names are missing, one is spare,
// and dunlin.json does not vouch for them.
func leaveAsEarlierRelease(t *testing.T, s *Store) {
	t.Helper()
	s.halt()
	err := updateRaw(s, func(u *update) (err error) {
		for i, name := range rawKeys(t, s, spaceName) {
			if i%2 == 0 {
				err = errors.Join(err, u.Delete([]byte(name)))
			}
		}
		return errors.Join(err, u.setName(record.EncodeKey(replica.Key{Bucket: "b", Key: "spare"})))
	})
	if err := errors.Join(err, s.dir.vouchForNames(0), s.dir.syncData(), s.dir.stopped()); err != nil {
		t.Fatal(err)
	}
}

// fillBucket writes n keys of bucket b, spread over some partitions.
func fillBucket(tb testing.TB, s *Store, n, partitions int) {
	tb.Helper()
	var wg sync.WaitGroup
	for i := range n {
		k := replica.Key{Partition: i * 7919 % partitions, Bucket: "b", Key: fmt.Sprintf("user%06d/%02d", i/50, i%50)}
		wg.Add(1)
		s.MintAsync(tb.Context(), k, vclock.Write{Value: []byte("v")}, nil, func(_ vclock.Minted, _ Ack, err error) {
			if err != nil {
				tb.Error(err)
			}
			wg.Done()
		})
		if i%500 == 499 {
			wg.Wait()
		}
	}
	wg.Wait()
}

// wantNames checks that the names are complete, and that there are n and none is spare.
func wantNames(t *testing.T, s *Store, n int) {
	t.Helper()
	names, records := len(rawKeys(t, s, spaceName)), len(rawKeys(t, s, spaceObject))
	if err := s.CheckNames(); err != nil || !s.names.Complete() || names != n || records != n {
		t.Fatalf("%d names and %d records, want %d; complete: %v, %v", names, records, n, s.names.Complete(), err)
	}
}

// rebuildNames runs the rebuild that is due in a store of openTest.
func rebuildNames(t testing.TB, s *Store) {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait()
	stop := make(chan struct{})
	defer close(stop)
	wg.Go(func() { s.names.Run(stop) })
	poll.Eventually(t, time.Minute, "the names are complete", s.names.Complete)
}

// onMemoryDisk runs a test in virtual time. open ends the store that it returned before.
func onMemoryDisk(t *testing.T, test func(t *testing.T, disk *MemoryDisk, open func(Options) *Store)) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryDisk(ring.NodeID{15: 1}, "test")
		var s *Store
		defer func() {
			_ = s.Close()
			_ = disk.Close()
			time.Sleep(time.Hour) // badger's last timers
		}()
		test(t, disk, func(o Options) *Store {
			if s != nil {
				_ = s.Close() // it may have lost its disk
			}
			var err error
			if s, err = Open(disk.Open(), o); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return s
		})
	})
}

func TestARebuildSurvivesAPowerCutAtEachCommit(t *testing.T) {
	const keys, commits = 2100, 5 // two delete the names, three set them
	for _, durability := range []Durability{Fsync, OS} {
		onMemoryDisk(t, func(t *testing.T, disk *MemoryDisk, open func(Options) *Store) {
			s := open(Options{})
			fillBucket(t, s, keys, 8)
			for cutAfter := 1; cutAfter <= commits; cutAfter++ {
				leaveAsEarlierRelease(t, s)
				n := 0
				s = open(Options{Durability: durability, Commit: func(commit func() error) error {
					err := commit()
					if n++; n == cutAfter {
						return errors.Join(err, disk.PowerCut())
					}
					return err
				}})
				if s.names.Complete() {
					t.Fatalf("the rebuild ended before commit %d", cutAfter)
				}
				s = open(Options{})
				wantNames(t, s, keys)
			}
		})
	}
}

func TestARebuildWaitsForRoomAndRepeatsAFailedCommit(t *testing.T) {
	onMemoryDisk(t, func(t *testing.T, _ *MemoryDisk, open func(Options) *Store) {
		s := open(Options{})
		fillBucket(t, s, 10, 1)
		leaveAsEarlierRelease(t, s)
		var free, commits atomic.Uint64
		s = open(Options{
			Statfs: func(string) (uint64, uint64, error) { return free.Load(), 100 << 30, nil },
			Commit: func(commit func() error) error {
				if commits.Add(1) == 2 {
					return errDisk
				}
				return commit()
			},
		})
		time.Sleep(time.Minute)
		r := ListRequest{Bucket: "b", Partitions: []int{0}}
		if page, err := s.List(t.Context(), r); err != nil || len(page.Entries) != 10 || commits.Load() > 0 {
			t.Fatalf("on a full disk: %d keys, %v, %d commits", len(page.Entries), err, commits.Load())
		}
		r.Reverse = true
		if _, err := s.List(t.Context(), r); !errors.Is(err, replica.ErrNoNames) {
			t.Fatal(err)
		}
		free.Store(50 << 30)
		time.Sleep(time.Minute)
		wantNames(t, s, 10)
	})
}

func TestADamagedNameCausesARebuild(t *testing.T) {
	onMemoryDisk(t, func(t *testing.T, _ *MemoryDisk, open func(Options) *Store) {
		s := open(Options{})
		k := replica.Key{Partition: 2, Bucket: "b", Key: "k"}
		put(t, s, k, "v")
		edit(t, s, names.Key(k.Bucket, k.Key), func(b []byte) []byte { b[1] ^= 1; return b })
		if err := s.CheckNames(); !errors.Is(err, ErrNameMissing) {
			t.Errorf("CheckNames: %v", err)
		}
		if page, err := s.List(t.Context(), ListRequest{Bucket: "b", Partitions: []int{1, 2, 3}}); err != nil || len(page.Entries) != 1 {
			t.Errorf("%+v, %v", page, err)
		}
		synctest.Wait()
		wantNames(t, s, 1)
	})
}

func TestSpareNamesAreNotListed(t *testing.T) {
	s := openMemory(t, Options{})
	fillBucket(t, s, 9, 1)
	for i, object := range rawKeys(t, s, spaceObject) {
		if i != 3 && i != 5 {
			edit(t, s, []byte(object), func([]byte) []byte { return nil })
		}
	}
	for limit, more := range map[int]bool{1: true, 2: false} {
		page, err := s.List(t.Context(), ListRequest{Bucket: "b", Partitions: []int{0}, Reverse: true, Limit: limit})
		if err != nil || len(page.Entries) != limit || page.Entries[0].Key != "user000000/05" || page.More != more {
			t.Errorf("limit %d: %+v, %v", limit, page, err)
		}
	}
}

// A short page, a short range and cached keys come from the names. The lister gives other long pages, and those of few partitions
// among many.
func TestWhichPagesWalkTheNames(t *testing.T) {
	cached, cold := openMemory(t, Options{}), openMemory(t, Options{CacheBytes: -1})
	fillBucket(t, cached, 2000, 256)
	fillBucket(t, cold, 2000, 256)
	all := make([]int, 256)
	for p := range all {
		all[p] = p
	}
	for name, c := range map[string]struct {
		s    *Store
		r    ListRequest
		want error
	}{
		"short page":       {cold, ListRequest{Partitions: all, Limit: 20}, nil},
		"short range":      {cold, ListRequest{Partitions: all, Limit: 1000, Prefix: "user000001/1"}, nil},
		"long cached page": {cached, ListRequest{Partitions: all, Limit: 1000}, nil},
		"long page":        {cold, ListRequest{Partitions: all, Limit: 1000}, errUseLister},
		"one partition":    {cached, ListRequest{Partitions: all[:1], Limit: 5}, errUseLister},
	} {
		c.r.Bucket, c.r.MaxBytes = "b", 1<<20
		err := c.s.view(func(txn index.Txn) error {
			_, err := listByNames(t.Context(), &c.s.reader, txn, c.r)
			return err
		})
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// The largest removal, drop and batch must fit the index's transactions with their names.
func TestLongKeysComeAndGoWithTheirNames(t *testing.T) {
	s := openMemory(t, Options{Shards: 1, tune: func(s *index.Settings) { s.Memtable = index.LeastMemtable }})
	var all []replica.Statement
	for i := range MaxStatements {
		all = append(all, tombstone(t, s, replica.Key{Bucket: "b", Key: fmt.Sprintf("%0*d", MaxStatementBytes/MaxStatements-1, i)}))
	}
	enter(t, s, 0, 1, true, all...)
	if n, err := s.Remove(t.Context(), 0, 1, all); err != nil || n != len(all) {
		t.Fatal(n, err)
	}
	wantNames(t, s, 0)
	st := tombstone(t, s, replica.Key{Bucket: "b", Key: "short"})
	if n, err := s.Remove(t.Context(), 0, 1, []replica.Statement{st}); err != nil || n != 1 {
		t.Fatal(n, err)
	}
	wantNames(t, s, 0)

	var wg sync.WaitGroup
	err := s.exclusive(t.Context(), func() error { // all wait in the queues, so batches are full
		for i := range 300 {
			wg.Add(1)
			k := replica.Key{Bucket: "b", Key: fmt.Sprintf("%0*d", MaxKey, i)}
			s.MergeAsync(k, peerObject(7, 1, ""), replica.MergeOptions{Round: 1}, time.Hour, func(Ack, error) { wg.Done() })
		}
		return nil
	})
	wg.Wait()
	wantNames(t, s, 300)
	if err := errors.Join(err, s.Drop(t.Context(), []int{0})); err != nil {
		t.Fatal(err)
	}
	wantNames(t, s, 0)
}

// A start trusts the names after a kill, but not after damage of the journal or the loss of a rebuild's last commit.
func TestWhichStartsTrustTheNames(t *testing.T) {
	path := t.TempDir()
	s, _ := openTest(t, path, Options{})
	if !s.names.Complete() {
		t.Fatal("a new store has no names")
	}
	for i := range 30 {
		put(t, s, replica.Key{Bucket: "b", Key: fmt.Sprint(i % 25)}, "v")
	}
	s.names.Distrust("test")
	rebuildNames(t, s)
	for name, c := range map[string]struct {
		damage func(segment string, frames []int)
		trusts bool
	}{
		"killed":  {func(string, []int) {}, true},
		"damaged": {func(segment string, frames []int) { flipBit(t, segment, int64(frames[1]-1)) }, false},
		"cut": {func(segment string, frames []int) {
			if err := os.Truncate(segment, int64(frames[len(frames)-1])); err != nil {
				t.Fatal(err)
			}
		}, false},
	} {
		image := t.TempDir()
		copyDir(t, path, image)
		segment := filepath.Join(image, journalName, segmentName(1))
		c.damage(segment, framesOf(t, segment))
		s, d := openTest(t, image, Options{})
		if s.names.Complete() != c.trusts || (d.marked().NamesFrame != 0) != c.trusts {
			t.Errorf("%s: complete: %v, dunlin.json has frame %d", name, s.names.Complete(), d.marked().NamesFrame)
		}
		if !c.trusts {
			rebuildNames(t, s)
		}
		wantNames(t, s, 25)
	}
}

// An earlier release replays a killed run without names, and ends before it rewrites dunlin.json.
func TestAReplayByAnEarlierReleaseIsNoticed(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	fillBucket(t, s, 3, 1)
	closeTest(t, s, d)
	s, d = openTest(t, path, Options{})
	put(t, s, replica.Key{Bucket: "b", Key: "k"}, "v")
	j, txn := s.journal, s.index.Begin()
	defer txn.Discard()
	j.saved = position{j.at.id, j.at.end.Load(), j.next}
	if err := errors.Join(txn.Delete(names.Key("b", "k")), txn.Set(positionKey, encodePosition(j.saved)), txn.Commit()); err != nil {
		t.Fatal(err)
	}
	closeTest(t, s, d)
	if s, d = openTest(t, path, Options{}); s.names.Complete() {
		t.Fatal("the names count as complete")
	}
	rebuildNames(t, s)
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{})
	wantNames(t, s, 4)
}

// Frames hold no names of writes, so a replay must derive them.
func TestAReplayDerivesNames(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{})
	fillBucket(t, s, 40, 4)
	st := tombstone(t, s, replica.Key{Bucket: "b", Key: "reaped"})
	_, err := s.Remove(t.Context(), 0, 0, []replica.Statement{st})
	if err := errors.Join(err, s.Drop(t.Context(), []int{1})); err != nil {
		t.Fatal(err)
	}
	copyDir(t, path, image)
	s, _ = openTest(t, image, Options{})
	wantNames(t, s, 30)
}

// reportCPU returns a function that reports the process's CPU time since the call. Other load on the machine hardly changes it.
func reportCPU(b *testing.B) func() {
	begin := sampleSelf().cpu
	return func() { b.ReportMetric(float64(sampleSelf().cpu-begin)/float64(b.N), "cpu-ns/op") }
}

// BenchmarkList compares the walk over names with the lister, on 1024 partitions.
func BenchmarkList(b *testing.B) {
	for _, keys := range []int{20_000, 300_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			s, _ := openTest(b, b.TempDir(), Options{Durability: OS})
			fillBucket(b, s, keys, 1024)
			cold, _ := openTest(b, b.TempDir(), Options{Durability: OS, CacheBytes: -1})
			fillBucket(b, cold, keys, 1024)
			r := ListRequest{Bucket: "b"}
			for p := range 1024 {
				r.Partitions = append(r.Partitions, p)
			}
			for _, r.Limit = range []int{20, 300, 1000, 10_000} {
				for _, how := range []string{"lister", "chosen", "reverse"} {
					b.Run(fmt.Sprintf("limit=%d/%s", r.Limit, how), func(b *testing.B) { benchmarkPages(b, cold, r, keys, how) })
				}
				b.Run(fmt.Sprintf("limit=%d/cached", r.Limit), func(b *testing.B) { benchmarkPages(b, s, r, keys, "chosen") })
			}
		})
	}
}

func benchmarkPages(b *testing.B, s *Store, r ListRequest, keys int, how string) {
	if how == "lister" {
		s.names.Distrust("benchmark")
		defer rebuildNames(b, s)
	}
	defer reportCPU(b)()
	for i := 0; b.Loop(); i++ {
		user := i * 7919 % ((keys - r.Limit) / 50)
		if r.Reverse = how == "reverse"; r.Reverse {
			r.Before = fmt.Sprintf("user%06d", keys/50-user)
		} else {
			r.After = fmt.Sprintf("user%06d", user)
		}
		if page, err := s.List(b.Context(), r); err != nil || len(page.Entries) != r.Limit {
			b.Fatal(len(page.Entries), err)
		}
	}
}

// BenchmarkNewKeys writes keys that the store has not had, in batches of up to 500.
func BenchmarkNewKeys(b *testing.B) {
	s, _ := openTest(b, b.TempDir(), Options{Durability: OS, Partitions: 1024, noAudit: true})
	b.ReportAllocs()
	b.ResetTimer()
	defer reportCPU(b)()
	fillBucket(b, s, b.N, 1024)
}

func TestOnlyADirectoryOfAReleaseWithoutNamesIsInherited(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	fillBucket(t, s, 3, 1)
	reopen := func(after string, want bool) {
		t.Helper()
		closeTest(t, s, d)
		if s, d = openTest(t, path, Options{}); d.Inherited() != want {
			t.Fatalf("after %s: inherited %t", after, !want)
		}
	}
	reopen("a restart", false)
	if err := s.dir.vouchForNames(0); err != nil {
		t.Fatal(err)
	}
	reopen("an interrupted rebuild", false)
	txn := s.index.Begin()
	defer txn.Discard()
	j := s.journal
	j.saved = position{j.at.id, j.at.end.Load(), j.next}
	if err := errors.Join(txn.Delete(namedPositionKey), txn.Set(positionKey, encodePosition(j.saved)), txn.Commit()); err != nil {
		t.Fatal(err)
	}
	reopen("an earlier release", true)
	rebuildNames(t, s)
	reopen("a later restart", true)
	if err := d.EndInheritance(); err != nil {
		t.Fatal(err)
	}
	reopen("the end of the inheritance", false)
}
