package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

const logKeep = 2 * time.Hour

func logKey(key string) replica.Key { return replica.Key{Partition: 1, Bucket: "b", Key: key} }

// noteEpochs tells a store of epochs in which all buckets have one placement.
func noteEpochs(tb testing.TB, s *Store, oldest, newest uint64, p changelog.Placement, members ...changelog.Member) {
	tb.Helper()
	e := changelog.Epochs{Oldest: oldest, Newest: newest, Members: members, Placement: func(string) changelog.Placement { return p }}
	must(tb, s.NoteEpochs(tb.Context(), e))
}

// startLog gives bucket b a log, in epoch 1 unless the store knows a later one.
func startLog(tb testing.TB, s *Store) {
	tb.Helper()
	must(tb, s.SetLogs(tb.Context(), map[string]time.Duration{"b": logKeep}))
	noteEpochs(tb, s, 1, 1, changelog.Placement{})
}

func scanLog(tb testing.TB, s *Store, q replica.LogScan) replica.LogPage {
	tb.Helper()
	q.Bucket = "b"
	page, err := s.ScanLog(tb.Context(), q)
	must(tb, err)
	return page
}

func logEnd(tb testing.TB, s *Store) replica.LogPosition {
	tb.Helper()
	return scanLog(tb, s, replica.LogScan{End: true}).Next
}

func keysOfPage(page replica.LogPage) (keys []string) {
	for _, e := range page.Entries {
		keys = append(keys, e.Key)
	}
	return keys
}

// wantLog checks the keys behind a position, and returns the position behind them.
func wantLog(tb testing.TB, s *Store, from replica.LogPosition, want ...string) replica.LogPosition {
	tb.Helper()
	page := scanLog(tb, s, replica.LogScan{From: from})
	if got := keysOfPage(page); !slices.Equal(got, want) || page.More {
		tb.Fatalf("the log has %q, more %v; want %q", got, page.More, want)
	}
	return page.Next
}

func wantRefusal(tb testing.TB, s *Store, q replica.LogScan, want error) {
	tb.Helper()
	q.Bucket = "b"
	if page, err := s.ScanLog(tb.Context(), q); !errors.Is(err, want) {
		tb.Fatalf("scan %+v: %+v, %v; want %v", q, page, err, want)
	}
}

// tidyLogs does all background work that is due.
func tidyLogs(tb testing.TB, s *Store) {
	tb.Helper()
	for more := true; more; {
		var err error
		more, err = s.logs.Step(tb.Context(), true)
		must(tb, err)
	}
}

// logClock is a wall clock that only the test moves.
type logClock struct{ passed atomic.Int64 }

func (c *logClock) now() time.Time       { return time.Unix(1_800_000_000, c.passed.Load()) }
func (c *logClock) pass(d time.Duration) { c.passed.Add(int64(d)) }

func TestLogHasChangesOfSiblings(t *testing.T) {
	var told []string
	s := openMemory(t, Options{Logged: func(_, key string) {
		if key != "" {
			told = append(told, key)
		}
	}})
	wantRefusal(t, s, replica.LogScan{}, replica.ErrNoLog)
	startLog(t, s)
	ctx, at := t.Context(), logEnd(t, s)
	put(t, s, logKey("put"), "1")
	tombstone(t, s, logKey("deleted"))
	for range 2 {
		_, err := s.Merge(ctx, logKey("merged"), peerObject(2, 1, "v"), replica.MergeOptions{})
		must(t, err)
	}
	_, err := s.PutHint(ctx, ring.NodeID{9}, logKey("hint"), peerObject(2, 1, "v"), 0)
	must(t, err)
	_, err = s.Merge(ctx, logKey("context"), vclock.Object{Context: peerObject(2, 1, "").Context}, replica.MergeOptions{})
	must(t, err)
	put(t, s, replica.Key{Bucket: "other", Key: "k"}, "1")
	end := wantLog(t, s, at, "put", "deleted", "merged")

	put(t, s, logKey("put"), "2")
	wantLog(t, s, end, "put")
	wantLog(t, s, at, "deleted", "merged", "put")
	if want := []string{"put", "deleted", "merged", "put"}; !slices.Equal(told, want) {
		t.Errorf("told of %q", told)
	}
	if got, want := s.logs.Stats().Bytes, 3*changelog.EntrySize(0)+len("putdeletedmerged"); got != int64(want) {
		t.Errorf("%d bytes, want %d", got, want)
	}
}

func TestStoreWithoutLogsWritesNothingForThem(t *testing.T) {
	s, d := openTest(t, t.TempDir(), Options{})
	frame := s.SyncedFrame()
	must(t, s.SetLogs(t.Context(), nil))
	noteEpochs(t, s, 1, 2, changelog.Placement{Filling: []int{1}})
	tidyLogs(t, s)
	if s.SyncedFrame() != frame || d.marked().LogsWhole {
		t.Errorf("frames %d to %d, marker %+v", frame, s.SyncedFrame(), d.marked())
	}
}

func TestLogPages(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	for _, key := range []string{"a/1", "b/1", "a/2", "a/3", "b/2"} {
		put(t, s, logKey(key), "v")
	}
	page := scanLog(t, s, replica.LogScan{From: at, Prefix: "a/", Limit: 2})
	if !slices.Equal(keysOfPage(page), []string{"a/1", "a/2"}) || !page.More || page.Next.Seen != 5 {
		t.Fatalf("%+v", page)
	}
	wantLog(t, s, page.Before(1), "a/2", "a/3", "b/2")
	page = scanLog(t, s, replica.LogScan{From: page.Next, Prefix: "a/", Limit: 1})
	if !slices.Equal(keysOfPage(page), []string{"a/3"}) || page.More || page.Next != logEnd(t, s) {
		t.Fatalf("%+v", page)
	}
	for _, forged := range []replica.LogPosition{{Run: at.Run + 1}, {Run: at.Run, Number: 6}, {Run: at.Run, Seen: 6}, {Number: 1}} {
		wantRefusal(t, s, replica.LogScan{From: forged}, replica.ErrLogRun)
	}
}

// mergeMany merges keys side by side, so that batches are full.
func mergeMany(tb testing.TB, s *Store, n int, key func(int) string, o vclock.Object) {
	tb.Helper()
	var wg sync.WaitGroup
	for i := range n {
		wg.Add(1)
		s.MergeAsync(logKey(key(i)), o, replica.MergeOptions{}, time.Hour, func(_ Ack, err error) {
			if err != nil {
				tb.Error(err)
			}
			wg.Done()
		})
		if i%2000 == 1999 {
			wg.Wait()
		}
	}
	wg.Wait()
}

func TestScanOfLogIsBounded(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	mergeMany(t, s, 17000, func(i int) string { return fmt.Sprint(i) }, peerObject(2, 1, "v"))
	page := scanLog(t, s, replica.LogScan{From: at, Prefix: "none"})
	if len(page.Entries) > 0 || !page.More || page.Next.Number == 0 {
		t.Fatalf("%+v", page)
	}
	if page = scanLog(t, s, replica.LogScan{From: page.Next, Prefix: "none"}); page.More || page.Next.Number != 17000 {
		t.Fatalf("%+v", page)
	}
}

func TestEntriesOfLongKeysFitTransactions(t *testing.T) {
	var clock logClock
	s, _ := openTest(t, t.TempDir(), Options{Now: clock.now})
	startLog(t, s)
	o := peerObject(2, 1, "v")
	o.Siblings[0].Expiry = clock.now().Add(time.Second).UnixMilli()
	mergeMany(t, s, 600, func(i int) string { return fmt.Sprintf("%0*d", MaxKey, i) }, o)
	clock.pass(time.Minute)
	tidyLogs(t, s)
	if st := s.logs.Stats(); st.Appended != 1200 || st.Expiries != 0 {
		t.Errorf("%+v", st)
	}
}

func TestEntriesOutliveTheirRecords(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	startLog(t, s)
	at := logEnd(t, s)
	st := tombstone(t, s, logKey("reaped"))
	enter(t, s, 1, 1, true, st)
	if n, err := s.Remove(t.Context(), 1, 1, []replica.Statement{st}); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	put(t, s, logKey("dropped"), "v")
	must(t, s.Drop(t.Context(), []int{1}))
	wantLog(t, s, at, "reaped", "dropped")
}

// The index has the commit, and the cache still has the old value.
func TestScanWaitsUntilReadsShowItsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hold atomic.Bool
		release := make(chan struct{})
		s, _ := openDisk(t, newDisk(t), Options{Commit: func(commit func() error) error {
			err := commit()
			if hold.Swap(false) {
				<-release
			}
			return err
		}})
		startLog(t, s)
		at := logEnd(t, s)
		put(t, s, logKey("hot"), "old")
		synctest.Wait()
		hold.Store(true)
		var wg sync.WaitGroup
		wg.Go(func() { put(t, s, logKey("hot"), "new") })
		synctest.Wait()
		must(t, s.PutMeta("m", nil)) // any other commit renews the snapshot
		wg.Go(func() {
			wantLog(t, s, at, "hot")
			if got := get(t, s, logKey("hot")).Record.Siblings[0].Value; string(got) != "new" {
				t.Errorf("after the scan, a read shows %q", got)
			}
		})
		synctest.Wait()
		close(release)
		wg.Wait()
	})
}

func TestFollowerOfLogEndsWithAllValues(t *testing.T) {
	for _, prefix := range []string{"", "2 "} {
		followLogAmongFaults(t, prefix)
	}
}

// Several shards commit, and some commits fail before or after they are written.
func followLogAmongFaults(t *testing.T, prefix string) {
	var commits atomic.Int64
	var faults atomic.Bool
	s := openMemory(t, Options{Durability: OS, Shards: 4, Commit: func(commit func() error) error {
		switch n := commits.Add(1); {
		case faults.Load() && n%40 == 0:
			return errors.New("not committed")
		case faults.Load() && n%40 == 20:
			return errors.Join(commit(), errors.New("committed"))
		}
		return commit()
	}})
	startLog(t, s)
	at, copied := logEnd(t, s), map[string]vclock.Digest{}
	follow := func() (more bool) {
		page := scanLog(t, s, replica.LogScan{From: at, Prefix: prefix, Limit: 7})
		for _, e := range page.Entries {
			copied[e.Key] = get(t, s, logKey(e.Key)).Digest
		}
		at = page.Next
		return page.More
	}
	faults.Store(true)
	var writers sync.WaitGroup
	var done atomic.Int32
	for w := range 4 {
		writers.Go(func() {
			defer done.Add(1)
			for i := range 400 {
				_, _, _ = s.Mint(context.Background(), logKey(fmt.Sprint(w, i/3)), vclock.Write{LastWriteWins: true}, nil)
			}
		})
	}
	for done.Load() < 4 {
		follow()
	}
	writers.Wait()
	for follow() {
	}
	for i := range 4 * 400 {
		if key := fmt.Sprint(i%4, i/12); strings.HasPrefix(key, prefix) && copied[key] != get(t, s, logKey(key)).Digest {
			t.Fatalf("the follower's copy of %q is stale", key)
		}
	}
}

func TestLogSurvivesKillAndStop(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, d := openTest(t, path, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	put(t, s, logKey("1"), "v")
	put(t, s, logKey("2"), noise("v", 1000))
	end, size := logEnd(t, s), s.logs.Stats().Bytes
	copyDir(t, path, image)
	closeTest(t, s, d)
	var other replica.LogPosition
	for _, path := range []string{path, image} {
		s, _ := openTest(t, path, Options{})
		if got := s.logs.Stats().Bytes; got != size {
			t.Errorf("%d bytes, before %d", got, size)
		}
		put(t, s, logKey("3"), "v") // before anybody has named the buckets
		wantLog(t, s, at, "1", "2", "3")
		if other.Run != 0 {
			wantRefusal(t, s, replica.LogScan{From: other}, replica.ErrLogRun)
		}
		other = wantLog(t, s, end, "3")
	}
}

func TestPowerCutEndsOnlyPositionsThatSawTooMuch(t *testing.T) {
	disk, o := newDisk(t), Options{Durability: OS}
	s, _ := openDisk(t, disk, o)
	startLog(t, s)
	at := logEnd(t, s)
	put(t, s, logKey("hot"), "1")
	put(t, s, logKey("other"), "1")
	put(t, s, logKey("third"), "1")
	disk.Sync()
	put(t, s, logKey("hot"), "2")
	passed := scanLog(t, s, replica.LogScan{From: at, Limit: 1}).Next // beyond the first entry of hot, which comes back
	end := logEnd(t, s)
	must(t, disk.PowerCut())
	_ = s.Close()

	s, _ = openDisk(t, disk, o)
	put(t, s, logKey("later"), "1") // has the number of the lost entry
	wantRefusal(t, s, replica.LogScan{From: end}, replica.ErrLogRun)
	wantRefusal(t, s, replica.LogScan{From: passed}, replica.ErrLogRun)
	wantLog(t, s, at, "hot", "other", "third", "later")
}

func TestLogBeginsAnewAfterTheBucketHadNone(t *testing.T) {
	var clock logClock
	s := openMemory(t, Options{Now: clock.now})
	startLog(t, s)
	put(t, s, logKey("1"), "v")
	at := wantLog(t, s, replica.LogPosition{}, "1") // the store had no records, so the log has no horizon
	must(t, s.SetLogs(t.Context(), nil))
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrNoLog)
	put(t, s, logKey("2"), "v")
	startLog(t, s)
	put(t, s, logKey("3"), "v")
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogRun)
	wantRefusal(t, s, replica.LogScan{}, replica.ErrLogTrimmed)
	wantRefusal(t, s, replica.LogScan{Since: clock.now().UnixMilli()}, replica.ErrLogTrimmed)
	tidyLogs(t, s)
	if keys := rawKeys(t, s, changelog.SpaceEntry); len(keys) != 1 {
		t.Errorf("%d entries are stored, want that of the new log", len(keys))
	}
}

func TestAYoungLogAnswersUntilItLosesAnEntry(t *testing.T) {
	for name, lose := range map[string]func(*Store, *logClock){
		"trimmed": func(s *Store, clock *logClock) { clock.pass(2 * logKeep); tidyLogs(t, s) },
		"anew": func(s *Store, _ *logClock) {
			noteEpochs(t, s, 1, 2, changelog.Placement{Absent: true})
			noteEpochs(t, s, 2, 2, changelog.Placement{})
		},
	} {
		var clock logClock
		s := openMemory(t, Options{Now: clock.now})
		put(t, s, logKey("before"), "v")
		startLog(t, s)
		q := replica.LogScan{Since: clock.now().Add(-time.Hour).UnixMilli()}
		wantRefusal(t, s, q, replica.ErrLogTrimmed)
		q.Young = true
		scanLog(t, s, q)
		if name == "trimmed" {
			put(t, s, logKey("after"), "v")
		}
		lose(s, &clock)
		wantRefusal(t, s, q, replica.ErrLogTrimmed)
	}
}

func TestAPinKeepsThePresentEntries(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	put(t, s, logKey("hot"), "1")
	put(t, s, logKey("other"), "1")
	if page := scanLog(t, s, replica.LogScan{From: at, Pin: true}); !page.Pinned {
		t.Errorf("%+v", page)
	}
	for range 3 {
		put(t, s, logKey("hot"), "2")
	}
	wantLog(t, s, at, "hot", "other", "hot")
}

// A scan that looked at the entries would end after 16,384 of them.
func TestAScanPassesOtherPrefixesAtOnce(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := scanLog(t, s, replica.LogScan{Prefix: "a/"}).Next
	put(t, s, logKey("a/1"), "v")
	mergeMany(t, s, 17000, func(i int) string { return fmt.Sprint(i) }, peerObject(2, 1, "v"))
	page := scanLog(t, s, replica.LogScan{From: at, Prefix: "a/"})
	if !slices.Equal(keysOfPage(page), []string{"a/1"}) || page.More || page.Next != logEnd(t, s) {
		t.Errorf("%+v", page)
	}
	if page = scanLog(t, s, replica.LogScan{From: page.Before(0), Ahead: true, Limit: 1}); len(page.Entries) != replica.MaxLogAhead {
		t.Errorf("a scan that reads ahead has %d entries", len(page.Entries))
	}
}

// The key changes again when the scan has learned the number of the prefix's latest entry, and before its snapshot.
func TestAScanOfAPrefixFindsAnEntryThatHasJustMoved(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := scanLog(t, s, replica.LogScan{Prefix: "h"}).Next
	var wg sync.WaitGroup
	var done atomic.Bool
	put(t, s, logKey("hot"), "v")
	for _, key := range []string{"hot", "other"} {
		wg.Go(func() {
			defer done.Store(true)
			for range 3000 {
				_, _, _ = s.Mint(t.Context(), logKey(key), vclock.Write{LastWriteWins: true}, nil)
			}
		})
	}
	defer wg.Wait()
	for !done.Load() {
		if page := scanLog(t, s, replica.LogScan{From: at, Prefix: "h"}); len(page.Entries) == 0 {
			t.Fatalf("%+v", page)
		}
	}
}

func TestLogBeginsAnewAfterAnEarlierRelease(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	must(t, s.Close())
	must(t, d.mark(func(m *marker) { m.LogsWhole = false })) // it drops the field
	must(t, d.Close())
	s, d = openTest(t, path, Options{})
	startLog(t, s)
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogRun)
	at = logEnd(t, s)
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{})
	wantLog(t, s, at)
}

func TestLogBeginsAnewAfterDamageOfTheJournal(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 2})
	startLog(t, s)
	at := logEnd(t, s)
	for i := range 30 {
		put(t, s, logKey(fmt.Sprint("key-", i)), "v")
	}
	copyDir(t, path, image)
	segment := filepath.Join(image, journalName, segmentName(s.journal.at.id))
	b, err := os.ReadFile(segment)
	must(t, err)
	flipBit(t, segment, int64(strings.LastIndex(string(b), "key-15"))) // in the entry
	s, _ = openTest(t, image, Options{Partitions: 2})
	startLog(t, s)
	if !get(t, s, logKey("key-15")).Found {
		t.Error("the record before the entry was not salvaged")
	}
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogRun)
}

func TestLogOfAStartWithoutRoom(t *testing.T) {
	var full atomic.Bool
	o := Options{Commit: func(commit func() error) error {
		if full.Load() {
			return notWritten{errors.New("no room")}
		}
		return commit()
	}}
	disk := newDisk(t)
	s, _ := openDisk(t, disk, o)
	startLog(t, s)
	at := logEnd(t, s)
	must(t, s.Close())
	full.Store(true)
	s, d := openDisk(t, disk, o)
	wantRefusal(t, s, replica.LogScan{From: at}, ErrCommit)
	if d.marked().LogsWhole {
		t.Error("the next start would trust a log whose run is not stored")
	}
	full.Store(false)
	put(t, s, logKey("1"), "v")
	wantLog(t, s, at, "1")
	if !d.marked().LogsWhole {
		t.Error("the next start would not trust the log")
	}
}

func TestDamagedEntryRaisesTheHorizon(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	put(t, s, logKey("1"), "v")
	put(t, s, logKey("2"), "v")
	behind := logEnd(t, s)
	put(t, s, logKey("3"), "v")
	edit(t, s, []byte(rawKeys(t, s, changelog.SpaceEntry)[1]), func(v []byte) []byte { v[10] ^= 1; return v })
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogTrimmed)
	tidyLogs(t, s)
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogTrimmed)
	wantLog(t, s, behind, "3")
}

// The damage is in the entry's number, so no horizon would pass it.
func TestEntryBeyondTheEndBeginsTheLogAnew(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	put(t, s, logKey("1"), "v")
	key := []byte(rawKeys(t, s, changelog.SpaceEntry)[0])
	key[10] ^= 1
	must(t, s.update(func(u *update) error { return u.Set(key, []byte("what the entry had")) }))
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogTrimmed)
	at = logEnd(t, s)
	put(t, s, logKey("1"), "v")
	wantLog(t, s, at, "1")
	tidyLogs(t, s)
	if keys := rawKeys(t, s, changelog.SpaceEntry); len(keys) != 1 {
		t.Errorf("%d entries are stored", len(keys))
	}
}

func TestDamagedHeadBeginsTheLogAnew(t *testing.T) {
	disk := newDisk(t)
	s, _ := openDisk(t, disk, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	edit(t, s, []byte(rawKeys(t, s, changelog.SpaceHead)[0]), func(v []byte) []byte { v[10] ^= 1; return v })
	must(t, s.Close())
	s, _ = openDisk(t, disk, Options{})
	startLog(t, s)
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogRun)
	wantLog(t, s, logEnd(t, s))
}

func TestTrimmingOfLog(t *testing.T) {
	var clock logClock
	disk, o := newDisk(t), Options{Now: clock.now}
	s, _ := openDisk(t, disk, o)
	startLog(t, s)
	at, first := logEnd(t, s), clock.now().UnixMilli()
	put(t, s, logKey("old"), "v")
	behind := logEnd(t, s)
	clock.pass(logKeep - time.Minute)
	put(t, s, logKey("young"), "v")
	if page := scanLog(t, s, replica.LogScan{Since: first + 1}); !slices.Equal(keysOfPage(page), []string{"young"}) {
		t.Errorf("since a time: %+v", page)
	}
	tidyLogs(t, s)
	wantLog(t, s, at, "old", "young")

	must(t, s.Close())
	s, _ = openDisk(t, disk, o)
	clock.pass(59 * time.Minute)
	tidyLogs(t, s)
	wantLog(t, s, at, "old", "young") // within an hour of the start
	clock.pass(2 * time.Minute)
	tidyLogs(t, s)
	for range 2 {
		wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogTrimmed)
		wantRefusal(t, s, replica.LogScan{Since: first}, replica.ErrLogTrimmed)
		scanLog(t, s, replica.LogScan{Since: first + 1})
		wantLog(t, s, behind, "young")
		must(t, s.Close())
		s, _ = openDisk(t, disk, o)
	}
	end := logEnd(t, s)
	clock.pass(logKeep)
	tidyLogs(t, s)
	if keys, size := rawKeys(t, s, changelog.SpaceEntry), s.logs.Stats().Bytes; len(keys) > 0 || size != 0 {
		t.Errorf("%d entries and %d bytes are left", len(keys), size)
	}
	must(t, s.Close())
	s, _ = openDisk(t, disk, o)
	put(t, s, logKey("new"), "v")
	wantLog(t, s, end, "new")
}

func TestNearlyFullDiskTrimsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 40)
		s, err := Open(newDisk(t).Open(), Options{
			MinFree: 8 << 30, Statfs: func(string) (uint64, uint64, error) { return free.Load(), 1 << 40, nil },
		})
		must(t, err)
		defer s.Close()
		startLog(t, s)
		at := logEnd(t, s)
		put(t, s, logKey("old"), "v")
		behind := logEnd(t, s)
		time.Sleep(90 * time.Minute)
		put(t, s, logKey("young"), "v")
		wantLog(t, s, at, "old", "young")
		free.Store(6 << 30)
		time.Sleep(time.Minute)
		wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogTrimmed)
		wantLog(t, s, behind, "young")
	})
}

// Trimming passes the numbers of replaced entries without refusing anybody.
func TestHotKeyLeavesNoHorizon(t *testing.T) {
	disk := newDisk(t)
	s, _ := openDisk(t, disk, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	for range 1100 {
		put(t, s, logKey("hot"), "v")
	}
	tidyLogs(t, s)
	must(t, s.Close())
	s, _ = openDisk(t, disk, Options{})
	wantLog(t, s, replica.LogPosition{}, "hot")
	if end := wantLog(t, s, at, "hot"); end.Number != 1100 || s.logs.Stats().Bytes != int64(changelog.EntrySize(3)) {
		t.Errorf("%+v, %+v", end, s.logs.Stats())
	}
}
