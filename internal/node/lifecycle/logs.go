package lifecycle

import (
	"context"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/ring"
)

// noteEpochs tells the logs of changes about the live epochs. It writes nothing unless a bucket has a log.
func (m *Manager) noteEpochs(ctx context.Context, e *ring.Epochs) error {
	if _, is := e.Member(m.deps.Self); !is {
		return nil
	}
	if err := m.deps.Store.NoteEpochs(ctx, logEpochs(e, m.deps.Self)); err != nil {
		return fmt.Errorf("noting the epochs in the logs of changes: %w", err)
	}
	return nil
}

// followEpochs tells the logs when epochs have ended. Prepare has told them of each new one.
func (m *Manager) followEpochs(ctx context.Context) {
	for {
		if e := m.deps.Cluster.Epochs(); e != nil {
			_ = m.noteEpochs(ctx, e) // if the disk refuses, the store logs that and tries again
		}
		select {
		case <-ctx.Done():
			return
		case <-m.epochsChanged:
		}
	}
}

func logEpochs(e *ring.Epochs, self ring.NodeID) changelog.Epochs {
	out := changelog.Epochs{
		Oldest: e.Base().Epoch(), Newest: e.Newest().Epoch(),
		Placement: func(bucket string) changelog.Placement { return placement(e, self, bucket) },
	}
	for _, m := range e.Members() {
		out.Members = append(out.Members, changelog.Member{ID: m.ID, Near: e.RegionOf(m.ID) == e.RegionOf(self), Removed: e.Removed(m.ID)})
	}
	return out
}

func placement(e *ring.Epochs, self ring.NodeID, bucket string) (out changelog.Placement) {
	first, end := e.Newest().PartitionsOf(bucket)
	for p := first; p < end; p++ {
		lacked := slices.ContainsFunc(e.Rings(), func(r *ring.Ring) bool { return !r.IsPrimary(p, self) })
		if lacked && e.Newest().IsPrimary(p, self) || e.Holds(p, self) && !e.Base().IsPrimary(p, self) || e.Narrowed(p, self) {
			out.Filling = append(out.Filling, p%e.Q())
		}
	}
	for _, r := range slices.Backward(e.Rings()) { // all partitions of a bucket have equally many copies
		near := len(r.PrimariesIn(first, e.RegionOf(self)))
		if near == 1 {
			out.SingleNear = r.Epoch()
		}
		if len(r.Primaries(first)) == 1 {
			out.SingleAll = r.Epoch()
		}
		out.Absent = out.Absent || near == 0 && !e.Newest().Strong(bucket)
	}
	return out
}
