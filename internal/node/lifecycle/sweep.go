package lifecycle

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	dropEvery = time.Minute // how often the node looks for partitions to drop
	// dropAtOnce partitions are dropped at a time. Clients' writes need the same disk, so the sweep then pauses dropRest times
	// as long as the drop took, and at most dropRestMost.
	dropAtOnce   = 16
	dropRest     = 3
	dropRestMost = time.Second
	// reclaimWithin bounds the random delay before the disk space is freed. All old owners drop at the same time, and
	// freeing takes a whole processor for seconds.
	reclaimWithin = time.Minute
)

// EpochChanged makes the node look for partitions to drop, and tell its logs of changes. It does not block.
func (m *Manager) EpochChanged() {
	wake(m.sweepWanted)
	wake(m.epochsChanged)
}

// sweep drops the partitions that this node no longer owns, while no change is under way, and frees their disk space.
func (m *Manager) sweep(ctx context.Context) {
	reclaim := time.NewTimer(rand.N(reclaimWithin))
	defer reclaim.Stop()
	if !m.deps.Store.ResumedDrop() { // other garbage waits until there is more of it
		reclaim.Stop()
	}
	for total := 0; ; {
		begin := time.Now()
		dropped, more, err := m.dropSome(ctx)
		if err != nil && ctx.Err() == nil {
			m.deps.Log.Warn("cannot drop partitions that other nodes own now, so they keep their disk space; check the disk",
				"op", "drop", "err", err)
		}
		total += dropped
		wait := dropEvery
		switch {
		case more:
			wait = min(dropRest*time.Since(begin), dropRestMost)
		case total > 0:
			m.deps.Log.Info("dropped partitions that other nodes own now", "op", "drop", "partitions", total)
			total = 0
			reclaim.Reset(rand.N(reclaimWithin))
		}
		select {
		case <-ctx.Done():
			return
		case <-m.sweepWanted:
		case <-time.After(wait):
		case <-reclaim.C:
			m.reclaim(ctx, reclaim)
		}
	}
}

// dropSome drops some partitions that other nodes own now, and reports whether there are more.
func (m *Manager) dropSome(ctx context.Context) (dropped int, more bool, err error) {
	if err := m.beginDrop(ctx); err != nil {
		return 0, false, err
	}
	defer m.endDrop()
	e := m.deps.Cluster.Epochs()
	if e == nil || e.Changing() || m.deps.Cluster.Heard() != e.Newest().Epoch() || e.Partitions() != e.Q()*(1+len(m.deps.Store.Numbered())) {
		return 0, false, nil // the node may be gaining partitions, or the store may number them differently
	}
	left, err := m.deps.Store.Leftovers()
	if err != nil {
		return 0, false, err
	}
	left = slices.DeleteFunc(left, func(p int) bool { return e.Holds(p, m.deps.Self) })
	some := left[:min(len(left), dropAtOnce)]
	if len(some) == 0 {
		return 0, false, nil
	}
	if err := m.deps.Store.Drop(ctx, some); err != nil {
		return 0, false, err
	}
	return len(some), len(left) > len(some), nil
}

// reclaim frees the disk space of dropped partitions. During a change of members it sets the timer again instead.
func (m *Manager) reclaim(ctx context.Context, again *time.Timer) {
	if e := m.deps.Cluster.Epochs(); e != nil && e.Changing() { // transfers need the disk
		again.Reset(reclaimWithin)
		return
	}
	if err := m.deps.Store.Reclaim(ctx); err != nil && ctx.Err() == nil {
		m.deps.Log.Warn("cannot free the space of dropped partitions yet, so the disk stays fuller for now; "+
			"if space is short, enlarge the disk", "op", "reclaim", "err", err)
	}
}
