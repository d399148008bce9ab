package storage

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

const terabyte = 1 << 40

// openLarge returns a store on a disk of 1 TiB, and a function that leaves so many bytes of it for clients.
func openLarge(t *testing.T) (*Store, func(headroom int64)) {
	d := newSpace(terabyte, terabyte)
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 2, Durability: OS, Statfs: d.statfs})
	<-s.forest.built
	return s, func(headroom int64) {
		d.free.Store(uint64(int64(s.guard.Mark(diskguard.NoClient)) + headroom))
		s.guard.Measure()
	}
}

// Other programs have filled most of a large disk. Clients write 2 MiB ten times over, to a bucket with a log of changes.
func TestOnlyAShortDiskRewritesMoreThanAnEmptyOne(t *testing.T) {
	for _, c := range []struct {
		name     string
		headroom []int64 // one after the other
		short    bool
	}{
		{"empty", []int64{900 << 30}, false},
		{"19 GiB left", []int64{19 << 30}, false},
		{"just over 1 GiB left", []int64{1100 << 20}, false},
		{"just under 1 GiB left", []int64{1000 << 20}, true},
		{"refusing until 5 GiB are left", []int64{-1, 3 << 30}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			const keys = 8
			s, leave := openLarge(t)
			startLog(t, s)
			value := noise("v", 256<<10)
			for i := range 10 * keys {
				put(t, s, logKey(fmt.Sprint(i%keys)), value)
			}
			for _, headroom := range c.headroom {
				leave(headroom)
			}
			time.Sleep(5 * collectEvery)
			var m dto.Metric
			must(t, s.metrics.moved.Write(&m))
			moved, tables := metricValue(&m), s.index.Usage().Tables
			if s.Short() != c.short || moved > 0 != c.short || tables > 0 != c.short {
				t.Errorf("%s: short %v, %.0f bytes of values were rewritten, and tables have %d", c.name, s.Short(), moved, tables)
			}
		})
	}
}

// A pass keeps its limit until it ends. So a disk that was short for a second must not get the limit of almost no garbage.
func TestAShortMomentDoesNotRewriteALargeJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const garbage = 100 << 30
		s, leave := openLarge(t)
		synctest.Wait() // no time passes from here on, so the collector does not see the false size
		s.journal.at.end.Add(garbage)
		defer s.journal.at.end.Add(-garbage)
		for _, headroom := range []int64{500 << 20, -1} {
			leave(headroom)
			if freed := garbage - s.allowedGarbage(); freed < 1000<<20 || freed > 1<<30 {
				t.Errorf("with %d MiB left, one pass frees %d MiB", headroom>>20, freed>>20)
			}
		}
	})
}

// No test can write so large a log. Its limit must fall with the room, and not all at once when the disk becomes short.
func TestTheLimitOfLogsFallsStepByStepOnALargeDisk(t *testing.T) {
	s, leave := openLarge(t)
	for headroom, gib := range map[int64]int64{19 << 30: 152, 2 << 30: 16, 768 << 20: 6, 0: 4} {
		if leave(headroom + logsMargin); s.logRoom() != gib<<30 {
			t.Errorf("with %d MiB left, the logs may take %d MiB, want %d GiB", headroom>>20, s.logRoom()>>20, gib)
		}
	}
}

// The free space follows the index's tables. Another program slowly takes more than the room that is left, and a log of 40 MB gives way.
func TestALargeLogGivesWayBeforeAWriteIsRefused(t *testing.T) {
	tier.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		const total, minFree, room, taken, step = 3 << 30, 5 << 29, 24 << 20, 36 << 20, 2 << 20
		var store atomic.Pointer[Store] // set: the disk has capacity bytes for the tables
		var capacity atomic.Uint64
		statfs := func(string) (uint64, uint64, error) {
			if s := store.Load(); s != nil {
				return capacity.Load() - s.index.Usage().Tables, total, nil
			}
			return terabyte, terabyte, nil
		}
		s, _ := openTest(t, t.TempDir(), Options{Partitions: 2, Durability: OS, MinFree: minFree, Statfs: statfs})
		startLog(t, s)
		slow, prefix := logEnd(t, s), noise("k", 1000)
		var writers sync.WaitGroup
		for w := range 40 {
			writers.Go(func() {
				for i := range 1000 {
					put(t, s, logKey(fmt.Sprint(prefix, w, i)), "v")
				}
			})
		}
		writers.Wait()
		must(t, s.flush(t.Context()))
		must(t, s.index.Compact(t.Context()))
		capacity.Store(minFree + room + s.index.Usage().Tables)
		store.Store(s)
		for range taken / step {
			for i := range 1000 { // these fill memtables, so that the log's deletions reach tables
				put(t, s, logKey(fmt.Sprint(prefix, 0, i)), "v")
			}
			prompt := logEnd(t, s)
			put(t, s, logKey("last"), "v")
			capacity.Store(capacity.Load() - step)
			time.Sleep(3 * collectEvery)
			wantLog(t, s, prompt, "last")
		}
		wantRefusal(t, s, replica.LogScan{From: slow}, replica.ErrLogTrimmed)
	})
}
