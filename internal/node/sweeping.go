package node

import (
	"context"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/wire"
)

// The state file passedFile has a recent result of health.Monitor.Passed. A node that starts alone counts on from that time.
const (
	passedFile      = "passed"
	passedVersion   = 1
	savePassedEvery = time.Minute
)

// startSweeper lets the store drop expired values and old notes.
func (n *Node) startSweeper(context.Context) error {
	var saved time.Time
	passed := func() (time.Time, bool) {
		at, ok := n.health.Passed()
		if !ok || n.gate.Ready() != nil { // an older copy of the directory must stay as it is
			return at, false
		}
		if at.Sub(saved).Abs() >= savePassedEvery {
			saved = at
			_ = n.dir.Save(passedFile, wire.Marshal(passedVersion, new(at.UnixMilli()))) // an older time only delays sweeps
		}
		return at, true
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.store.Sweeper().Run(ctx, storage.SweepDeps{Passed: passed, Rewrite: n.strong.Rewrite}) })
	n.onStop(func() {
		cancel()
		running.Wait()
	})
	return nil
}

// passedBefore returns the time in passedFile, or the zero time if that file is missing or damaged.
func (n *Node) passedBefore() time.Time {
	var millis int64
	if b, err := n.dir.Load(passedFile); err != nil || wire.Unmarshal(b, passedVersion, &millis) != nil {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}
