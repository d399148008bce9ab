package storage

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/ring"
)

// onLine is a logger that calls a function with each line, on the goroutine that logs.
type onLine struct {
	slog.Handler
	call func(string)
}

func (h onLine) Enabled(context.Context, slog.Level) bool      { return true }
func (h onLine) Handle(_ context.Context, r slog.Record) error { h.call(r.Message); return nil }

// A merge within level 0 gives a hint a table with a higher number than the table with its deletion, and a start orders level 0 by numbers. Between
// the two is a table with nothing but what Flush fills memtables with. badger brings tables down only as far as they overlap, and must not drop the
// deletion while the hint stays behind.
func TestADeletionDoesNotOvertakeItsValueAfterARestart(t *testing.T) {
	tier.Heavy(t)
	for name, full := range map[string]bool{"flush of a memtable with room": false, "flush of a full memtable": true} {
		t.Run(name, func(t *testing.T) {
			untilTried(t, func(t *testing.T) bool { return overtake(t, full) })
		})
	}
}

func overtake(t *testing.T, full bool) (tried bool) {
	compactor, slow := make(chan string, 1), make(chan struct{})
	goOn := sync.OnceFunc(func() { close(slow) })
	defer goOn()
	var first sync.Once
	stall := func(line string) {
		if who, _, merged := strings.Cut(line, " LOG Compact. Added"); merged {
			first.Do(func() { compactor <- strings.TrimPrefix(who, "badger: ") })
		}
		if strings.Contains(line, "Discard stats: ") { // the merge has its turn, and waits for the disk
			<-slow
		}
	}
	s, d := openTest(t, t.TempDir(), Options{Partitions: 4, Logger: slog.New(onLine{slog.DiscardHandler, stall}), tune: smallMemTables})
	time.Sleep(time.Second) // both compactors run
	table := func() {
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "other"}, "v")
		must(t, s.flush(t.Context()))
	}
	write := func() { must(t, s.PutMeta("other", []byte(strings.Repeat("v", 15_700)))) }
	newest := func() int {
		_, n, err := index.Memtables(d.data())
		must(t, err)
		return n
	}
	fill := func() (writes int) { // the last one is in the next memtable
		for n := newest(); newest() == n; writes++ {
			write()
		}
		return writes
	}
	fill()
	fits := fill()
	for len(compactor) == 0 {
		table()
		time.Sleep(100 * time.Millisecond) // the compactors look
	}
	if <-compactor != "[1]" {
		return false
	}
	k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
	hint := putHint(t, s, target, k, peerObject(7, 1, "secret"))
	for range 3 {
		table()
	}
	fill()
	time.Sleep(time.Minute) // compactor 0 begins to merge these four tables, and waits for its turn

	if deleted, err := s.DeleteHint(t.Context(), target, k, hint.Digest); err != nil || !deleted { // it was delivered
		t.Fatal(deleted, err)
	}
	if full {
		for range fits - 1 {
			write()
		}
	}
	must(t, s.flush(t.Context()))
	synctest.Wait()
	goOn()
	time.Sleep(time.Minute)
	if said := enter(t, s, 1, 5, false, replica.Statement{Key: k}); !said[0] { // the key is deleted, and reaped
		t.Fatal("not confirmed")
	}
	closeTest(t, s, d)

	s, _ = openTest(t, d.Path(), Options{Partitions: 4, tune: smallMemTables})
	for range 8 {
		table()
	}
	time.Sleep(time.Minute)
	closeTest(t, s, s.dir)
	s, _ = openTest(t, d.Path(), Options{Partitions: 4})
	for _, h := range allHints(t, s, target, 10, 0) {
		t.Errorf("the node hands out %q of the reaped key, in round %d", h.Object.Siblings[0].Value, h.Round)
	}
	return true
}
