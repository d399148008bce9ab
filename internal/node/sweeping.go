package node

import (
	"context"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/wire"
)

// The state file passedFile has a recent result of health.Clock.Passed. A node that starts alone, or during a jump of the clocks,
// counts on from that time. Version 1 lacks Past.Behind.
const (
	passedFile      = "passed"
	passedVersion   = 2
	savePassedEvery = time.Minute
)

// passed returns the time by which the node destroys expired data, or the zero time.
func (n *Node) passed() time.Time { return n.clock.Passed().Time }

// startSweeper lets the store drop expired values and old notes.
func (n *Node) startSweeper(context.Context) error {
	var saved health.Past
	save := func(past health.Past) {
		saved = past
		_ = n.dir.Save(passedFile, wire.Marshal(passedVersion, new(past.Time.UnixMilli()), &past.Behind)) // an older time only delays sweeps
	}
	passed := func() (time.Time, bool) {
		past := n.clock.Passed()
		if past.Time.IsZero() || n.gate.Ready() != nil { // an older copy of the directory must stay as it is
			return past.Time, false
		}
		if past.Behind != saved.Behind || past.Time.Sub(saved.Time).Abs() >= savePassedEvery {
			save(past)
		}
		return past.Time, true
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.store.Sweeper().Run(ctx, storage.SweepDeps{Passed: passed, Rewrite: n.rewriteStrong}) })
	n.onStop(func() {
		cancel()
		running.Wait()
		if past := n.clock.Passed(); past.Behind && !saved.Behind && n.gate.Ready() == nil {
			save(past)
		}
	})
	return nil
}

// rewriteStrong does nothing while the clocks are distrusted, because a register would bury its value by those clocks. The sweeper
// asks again.
func (n *Node) rewriteStrong(ctx context.Context, bucket, key string) {
	if !n.clock.Passed().Behind {
		n.strong.Rewrite(ctx, bucket, key)
	}
}

// passedBefore returns the content of passedFile, or the zero value if that file is missing or damaged.
func (n *Node) passedBefore() health.Past {
	var millis int64
	var behind bool
	b, err := n.dir.Load(passedFile)
	if err != nil || wire.Unmarshal(b, passedVersion, &millis, &behind) != nil && wire.Unmarshal(b, 1, &millis) != nil {
		return health.Past{}
	}
	return health.Past{Time: time.UnixMilli(millis), Behind: behind}
}
