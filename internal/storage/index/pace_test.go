package index

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// total is a function to be told of pauses, and what it was told.
func total() (paused func(time.Duration), sum func() time.Duration) {
	var n atomic.Int64
	return func(d time.Duration) { n.Add(int64(d)) }, func() time.Duration { return time.Duration(n.Load()) }
}

// Goroutines that merge tables wait in turn, not beside each other, and no longer than is useful.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		paused, sum := total()
		p := newPace(2, paused)
		changes, _ := checkChanges("")
		log := logger{slog.New(slog.DiscardHandler), &Index{pace: p, changes: changes}}
		begin := time.Now()
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				log.Debugf(tableMerged+" %d keys. Skipped %d keys. Iteration took: %v", 0, uint64(1), uint64(2), 10*time.Millisecond)
			})
		}
		wg.Wait()
		if got := time.Since(begin); got != 3*pauseFactor*10*time.Millisecond {
			t.Errorf("three pauses took %v", got)
		}
		begin = time.Now()
		p.pause(time.Minute)
		if got := time.Since(begin); got != longestPause {
			t.Errorf("a long pause took %v", got)
		}
		if got, want := sum(), longestPause+3*pauseFactor*10*time.Millisecond; got != want {
			t.Errorf("%v were counted, not %v", got, want)
		}
		begin = time.Now()
		log.Debugf("Discard stats: %v", 10*time.Millisecond)
		p.end()
		p.pause(time.Minute)
		if got := time.Since(begin); got != 0 {
			t.Errorf("the end took %v", got)
		}
	})
}

// With more processors, more of them wait beside each other.
func TestPaceOfManyProcessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		paused, _ := total()
		p := newPace(8, paused)
		begin := time.Now()
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { p.pause(10 * time.Millisecond) })
		}
		wg.Wait()
		if got := time.Since(begin); got != 2*pauseFactor*10*time.Millisecond {
			t.Errorf("four pauses took %v", got)
		}
	})
}

// Compactions do not wait when they fall behind.
func TestUrgentCompactions(t *testing.T) {
	x := openTest(t, t.TempDir(), func(s *Settings) {
		small(s)
		s.Level0, s.Level0Most = 2*urgentTables, 4*urgentTables
	})
	paused, sum := total()
	p := newPace(2, paused)
	p.index.Store(x)
	if p.urgent() {
		t.Fatal("nothing is urgent in an empty index")
	}
	fill(t, x, p.urgent)
	p.pause(time.Minute)
	if got := sum(); got > 0 {
		t.Errorf("waited for %v", got)
	}
}

func TestReserve(t *testing.T) {
	for _, c := range []struct {
		u    Usage
		want uint64
	}{
		{Usage{}, 0},
		{Usage{Logs: 10}, 20},
		{Usage{Logs: 10, Level0: 100, Base: 50, Tables: 150}, 170}, // all of a small index may be compacted at once
		{Usage{Logs: 10, Level0: 100, Base: 50, Tables: 1 << 40}, 170 + deepCompaction},
	} {
		if got := c.u.Reserve(); got != c.want {
			t.Errorf("%+v: %d, want %d", c.u, got, c.want)
		}
	}
}
