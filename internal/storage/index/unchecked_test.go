package index

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/table"
	"golang.org/x/sys/unix"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// bubble runs a story in a bubble whose clock agrees with that of the files.
func bubble(t *testing.T, story func(*testing.T)) {
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		story(t)
	})
}

// rewriteSoon has badger write its manifest anew once it has deleted ten times as many tables as are left, and not only after thousands.
func rewriteSoon(x *Index) {
	threshold := reflect.ValueOf(x.db).Elem().FieldByName("manifest").Elem().FieldByName("deletionsRewriteThreshold")
	*(*int)(threshold.Addr().UnsafePointer()) = 0
}

// allowOnly has reads or writes of a file fail, by the flag of os.OpenFile, until undo.
func allowOnly(t *testing.T, f *os.File, flag int) (undo func()) {
	reopen := func(flag int) {
		at, err := f.Seek(0, io.SeekCurrent)
		if errors.Is(err, os.ErrClosed) {
			return
		}
		other, err := os.OpenFile(f.Name(), flag, 0)
		if err != nil {
			t.Error(err)
			return
		}
		defer other.Close()
		_, err = other.Seek(at, io.SeekStart)
		if err := errors.Join(err, unix.Dup2(int(other.Fd()), int(f.Fd()))); err != nil {
			t.Error(err)
		}
	}
	reopen(flag)
	return func() { reopen(os.O_RDWR) }
}

// takeNextName has badger fail to make its next table.
func takeNextName(t *testing.T, dir string) {
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	last, _ := table.ParseFileID(slices.Max(tables))
	if err := os.WriteFile(table.NewFilename(last+1, dir), nil, 0o600); err != nil {
		t.Error(err)
	}
}

// addTable commits the n-th transaction, and has it written to a table.
func addTable(t *testing.T, x *Index, n int) {
	set(t, x, n)
	if err := x.Flush(t.Context(), func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

// wantAtLeast starts on what a kill would leave of a directory.
func wantAtLeast(t *testing.T, dir string, want int) {
	t.Helper()
	image := t.TempDir()
	if err := copyTables(dir, image); err != nil {
		t.Fatal(err)
	}
	if cut, err := Check(image); cut || err != nil {
		t.Errorf("the start finds damage: cut %v, %v", cut, err)
		return
	}
	txn := openTest(t, image, small).Snapshot()
	defer txn.Discard()
	var lost []int
	for n := range want {
		if _, found, err := txn.Get(key(n * together)); err != nil || !found {
			lost = append(lost, n)
		}
	}
	if len(lost) > 0 {
		t.Errorf("the start finds no damage, and lacks transactions %v of %d", lost, want)
	}
}

// A merge writes the manifest anew, and fails. A memtable is written to a table: before the index hears of the failure, or afterwards.
func TestAMemtableIsWrittenAfterARewriteHasFailed(t *testing.T) {
	tier.Heavy(t)
	for _, fault := range []string{"sync", "table and read", "table and append"} {
		for _, when := range []string{"before", "after"} {
			t.Run(fault+"/"+when, func(t *testing.T) {
				bubble(t, func(t *testing.T) { failedRewrite(t, fault, when == "before") })
			})
		}
	}
}

func failedRewrite(t *testing.T, fault string, before bool) {
	const tables = 12
	dir := t.TempDir()
	var merging, failing atomic.Bool
	merge, hear, undo := make(chan struct{}), make(chan struct{}), make(chan func(), 1)
	stall := func(line string) {
		switch {
		case strings.Contains(line, "LOG Compact. Added") && !merging.Swap(true):
			<-merge
		case strings.Contains(line, "LOG Compact FAILED"):
			<-hear
		}
	}
	x, err := Open(dir, Options{
		Logger: slog.New(onLine{slog.DiscardHandler, stall}),
		Tune:   func(s *Settings) { small(s); s.Level0, s.BaseTable = tables, 64<<20 },
	})
	if err != nil {
		t.Fatal(err)
	}
	rewriteSoon(x)
	n := 0
	for ; x.tables().Level0Tables < tables; n++ {
		addTable(t, x, n)
	}
	time.Sleep(2 * time.Second) // the merge begins
	failsSync.Store(new(func(f *os.File) bool {
		switch {
		case failing.Swap(true):
		case fault == "sync":
			undo <- func() {}
			return true
		case fault == "table and read":
			undo <- allowOnly(t, f, os.O_WRONLY)
		default:
			undo <- allowOnly(t, f, os.O_RDONLY)
		}
		return false
	}))
	defer failsSync.Store(nil)
	if fault != "sync" {
		takeNextName(t, dir)
	}
	close(merge)
	synctest.Wait()
	(<-undo)()
	if before {
		addTable(t, x, n)
	}
	close(hear)
	if synctest.Wait(); !before {
		addTable(t, x, n)
	}
	wantAtLeast(t, dir, n)
	if err := x.Close(time.Minute); err != nil {
		t.Error(err)
	}
}

// While the index is closed, a merge cannot write its only table, and the check cannot read the manifest. Another merge has waited for its turn.
func TestAMergeDoesNotHideAnUncheckedOneWhileTheIndexIsClosed(t *testing.T) {
	tier.Heavy(t)
	tried := false
	for i := 0; i < 100 && !tried; i++ { // only compactor 0 merges within level 0, and badger draws who begins
		bubble(t, func(t *testing.T) { tried = hiddenMerge(t) })
	}
	if !tried {
		t.Fatal("badger never drew that order of merges")
	}
}

func hiddenMerge(t *testing.T) (tried bool) {
	dir := t.TempDir()
	var merging, failing atomic.Bool
	var done atomic.Int32
	compactor, merge, slow, undo := make(chan string, 1), make(chan struct{}), make(chan struct{}), make(chan func(), 1)
	stall := func(line string) {
		switch who, _, merged := strings.Cut(line, " LOG Compact. Added"); {
		case merged && !merging.Swap(true):
			compactor <- strings.TrimPrefix(who, "badger: ")
			<-merge
		case strings.Contains(line, "Discard stats: "): // the merge has its turn, and waits for the disk
			<-slow
		case strings.Contains(line, "LOG Compact FAILED") && len(undo) > 0:
			(<-undo)()
		case strings.HasSuffix(line, " DONE"):
			done.Add(1)
		}
	}
	x, err := Open(dir, Options{Logger: slog.New(onLine{slog.DiscardHandler, stall}), Tune: small})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // both compactors run
	n := 0
	for ; len(compactor) == 0; n++ {
		addTable(t, x, n)
		time.Sleep(100 * time.Millisecond) // the compactors look
	}
	if tried = <-compactor == "[1]"; tried {
		takeNextName(t, dir)
	}
	close(merge)
	synctest.Wait()
	for end := n + 4; tried && n < end; n++ {
		addTable(t, x, n)
	}
	time.Sleep(time.Minute) // compactor 0 begins to merge these four tables, and waits for its turn
	var closing sync.WaitGroup
	closing.Go(func() { _ = x.Close(time.Minute) }) // a store that is unhealthy by then ignores the error
	synctest.Wait()
	failsSync.Store(new(func(f *os.File) bool {
		if tried && !failing.Swap(true) {
			undo <- allowOnly(t, f, os.O_WRONLY)
		}
		return false
	}))
	defer failsSync.Store(nil)
	close(slow)
	closing.Wait()
	wantAtLeast(t, dir, n)
	return tried && done.Load() < 2 // badger draws whether it tries the failed merge again before it ends
}
