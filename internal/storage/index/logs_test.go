package index

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Only the commit that begins a memtable reaches the file of its log.
func TestLogsStayOffTheDisk(t *testing.T) {
	dir := t.TempDir()
	x := openTest(t, dir, small)
	n := fill(t, x, func() bool { _, newest, _ := Memtables(dir); return newest >= 3 })
	set(t, x, n)
	logs, err := filepath.Glob(filepath.Join(dir, "*"+memtableLog))
	if err != nil || len(logs) == 0 {
		t.Fatal(logs, err)
	}
	held, err := os.ReadFile(logs[len(logs)-1])
	if err != nil || !bytes.Contains(held, key((n-1)*together)) || bytes.Contains(held, key(n*together)) {
		t.Errorf("the newest log should have transaction %d, and not the next one: %v", n-1, err)
	}
	txn := x.Snapshot()
	defer txn.Discard()
	for _, i := range []int{0, n - 1, n} {
		if _, found, err := txn.Get(key(i * together)); !found || err != nil {
			t.Errorf("transaction %d: found %v, %v", i, found, err)
		}
	}
}

var errNoRoom = errors.New("no room")

func openFillable(t *testing.T, room func() bool) *Index {
	x, err := Open(t.TempDir(), Options{Logger: slog.New(slog.DiscardHandler), Tune: small, Room: func(uint64) error {
		if !room() {
			return errNoRoom
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := x.Close(time.Minute); err != nil {
			t.Error(err)
		}
	})
	return x
}

func TestNoCommitFillsAMemtableOnAFullDisk(t *testing.T) {
	var room atomic.Bool
	x := openFillable(t, room.Load)
	n := fill(t, x, func() bool { return x.RoomToCommit() != nil })
	if u := x.Usage(); n < 50 || u.Tables > 0 || u.Logs >= 1<<20 {
		t.Errorf("after %d transactions: %+v", n, u)
	}
	if room.Store(true); x.RoomToCommit() != nil {
		t.Error("the disk has room again")
	}
}

func TestAMergeWaitsForRoom(t *testing.T) {
	var room atomic.Bool
	var asked atomic.Int64
	x := openFillable(t, func() bool { asked.Add(1); return room.Load() })
	fill(t, x, func() bool { return x.Usage().Level0Tables > chosen().Level0 })
	poll.Eventually(t, time.Minute, "a merge asks again", func() bool { return asked.Load() > 10 })
	if u := x.Usage(); u.Tables != u.Level0 {
		t.Errorf("a merge has written tables: %+v", u)
	}
	room.Store(true)
	poll.Eventually(t, time.Minute, "the merge ends", func() bool { u := x.Usage(); return u.Tables > u.Level0 })
}

func TestLogBytesCountsFullMemtables(t *testing.T) {
	dir := t.TempDir()
	for i := range 3 {
		if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)+memtableLog), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := LogBytes(dir); got != uint64(i)*LeastMemtable {
			t.Errorf("%d logs: %d bytes", i+1, got)
		}
	}
}

func TestUsageAfterClose(t *testing.T) {
	x := openTest(t, t.TempDir(), nil)
	before := x.Usage()
	if err := errors.Join(x.Close(time.Minute), x.RoomToCommit()); err != nil || x.Usage().Logs != before.Logs {
		t.Errorf("%+v, %v", x.Usage(), err)
	}
}

// The fillers of Flush take megabytes of a memtable, and almost nothing of its table. A nearly full disk must not refuse deletes for them.
func TestFillersNeedLittleRoom(t *testing.T) {
	const room = 512 << 10
	x, err := Open(t.TempDir(), Options{Logger: slog.New(slog.DiscardHandler), Room: func(bytes uint64) error {
		if bytes > room {
			return errNoRoom
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	var most uint64
	err = x.Flush(t.Context(), func() error {
		most = max(most, x.Usage().Logs)
		return x.RoomToCommit()
	})
	if table := x.Usage().Tables; err != nil || most > room || most < table {
		t.Errorf("the memtables counted up to %d bytes, and their table has %d: %v", most, table, err)
	}
	if err := x.Close(time.Minute); err != nil {
		t.Error(err)
	}
}
