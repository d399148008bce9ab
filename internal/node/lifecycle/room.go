package lifecycle

import (
	"context"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster"
)

const (
	roomEvery = 2 * time.Second // how often a node with a full disk looks for needless copies
	// roomRest is the pause after the node has emptied some. New writes still reach them, and are refused during a drop.
	roomRest = 30 * time.Second
)

// makeRoom empties the copies of an overtaken change while the disk is full (internal/cluster/ROOM.md). It returns when ctx ends.
func (m *Manager) makeRoom(ctx context.Context) {
	for pause := roomEvery; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = roomEvery
		if e := m.deps.Cluster.Epochs(); e == nil || len(e.Rings()) < 3 || !m.deps.Store.Status().Full {
			continue
		}
		found, err := m.emptyNeedless(ctx)
		if found {
			pause = roomRest
		}
		if err != nil && ctx.Err() == nil {
			m.deps.Log.Warn("cannot drop the copies that a new node takes over, so the disk stays full; check the disk",
				"op", "drop", "err", err)
		}
	}
}

func (m *Manager) emptyNeedless(ctx context.Context) (found bool, err error) {
	if err := m.beginDrop(ctx); err != nil {
		return false, err
	}
	defer m.endDrop()
	needless := slices.DeleteFunc(cluster.RoomOf(m.deps.Cluster).Needless(), func(p int) bool { return !m.deps.Store.Holds(p) })
	if len(needless) == 0 {
		return false, nil
	}
	m.deps.Log.Info("dropping the copies that a new node takes over", "op", "drop", "partitions", len(needless))
	return true, m.deps.Store.Empty(ctx, needless)
}

// awaitEmptying waits for a call of emptyNeedless that began before this node heard of a new epoch. That epoch may need the copies again.
func (m *Manager) awaitEmptying(ctx context.Context) error {
	if now := m.deps.Cluster.Epochs(); now == nil || !now.Changing() {
		return nil
	}
	if err := m.beginDrop(ctx); err != nil {
		return err
	}
	m.endDrop()
	return nil
}
