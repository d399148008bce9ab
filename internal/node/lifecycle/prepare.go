package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// Prepare makes the node ready for an epoch, before any operation uses it. It may be repeated.
//
//  1. The store numbers partitions as the epoch does.
//  2. The node drops its leftovers of the partitions that it gains. They may hold values that were deleted meanwhile.
//  3. It enters the reap rounds of these partitions while it holds nothing of them.
//  4. It marks them as being filled.
//  5. It notes the epoch in its logs of changes.
//
// A new member takes steps 2 and 3 for all partitions. It may get hints for any of them, and must accept none that was read
// before a key was reaped. So a member that had left drops its hints and all partitions, also those that it owns only in an
// older live epoch.
func (m *Manager) Prepare(ctx context.Context, e *ring.Epochs) error {
	if err := m.awaitEmptying(ctx); err != nil {
		return err
	}
	if err := m.number(ctx, e); err != nil {
		return err
	}
	if err := m.gain(ctx, e); err != nil {
		return err
	}
	return m.noteEpochs(ctx, e)
}

// gain takes steps 2 to 4 of Prepare.
func (m *Manager) gain(ctx context.Context, e *ring.Epochs) error {
	now := m.deps.Cluster.Epochs()
	gained := e.Filling(m.deps.Self)
	entered, joins := gained, false
	if now != nil && !takenBack(now, e, m.deps.Self) { // filling that an earlier change began continues
		gained = slices.DeleteFunc(gained, func(p int) bool { return now.Holds(p, m.deps.Self) })
		entered = gained
	} else if e.Changing() { // a new member
		joins = true
		entered = make([]int, e.Partitions())
		for p := range entered {
			entered[p] = p
		}
	}
	if len(entered) == 0 {
		return nil
	}
	if joins {
		old := m.oldMembers(e)
		if err := m.learnSettings(ctx, old); err != nil {
			return err
		}
		if err := m.deps.Joining(ctx, old); err != nil {
			return err
		}
	}
	// A sweep that began before this node heard of the epoch must not drop the new partitions.
	if err := m.beginDrop(ctx); err != nil {
		return err
	}
	defer m.endDrop()
	drop := m.deps.Store.StartDrop
	if joins { // it may be a former member that took no part in later reaping
		drop = m.deps.Store.Forget
	}
	if err := drop(ctx, entered); err != nil {
		return fmt.Errorf("dropping leftover data of an earlier epoch: %w", err)
	}
	rounds, err := m.roundsOf(ctx, e, entered)
	if err != nil {
		return err
	}
	if err := m.deps.Reaper.CatchUpAll(ctx, rounds); err != nil {
		return fmt.Errorf("entering the reap rounds of partitions: %w", err)
	}
	if len(gained) == 0 {
		return nil
	}
	if err := m.deps.Store.SetMark(ctx, gained, replica.MarkFilling); err != nil {
		return fmt.Errorf("marking partitions that this node gains: %w", err)
	}
	m.deps.Log.Info("gaining partitions", "op", "epoch", "epoch", e.Newest().Epoch(), "partitions", len(gained))
	return nil
}

// takenBack reports whether a node is a member again in e after a leave whose end it has missed. The others may have reaped
// keys without it, and its copy would bring those back. So it begins as a new member.
func takenBack(now, e *ring.Epochs, id ring.NodeID) bool {
	return !isMember(e.Base(), id) && !slices.ContainsFunc(now.Rings(), func(r *ring.Ring) bool {
		return isMember(r, id) && e.At(r.Epoch()) != nil
	})
}

// number gives buckets their own partitions in the store, if they have them in the newest epoch.
func (m *Manager) number(ctx context.Context, e *ring.Epochs) error {
	if err := m.deps.Store.Number(ctx, Numbered(e)); err != nil {
		return fmt.Errorf("giving buckets partitions of their own: %w", err)
	}
	return nil
}

// Numbered lists the buckets that have their own partitions in the newest epoch.
func Numbered(e *ring.Epochs) []string {
	l := e.Newest().Layout()
	names := make([]string, len(l.Buckets))
	for i, b := range l.Buckets {
		names[i] = b.Bucket
	}
	return names
}

// oldMembers returns the live members of the oldest epoch, without this node.
func (m *Manager) oldMembers(e *ring.Epochs) (old []ring.NodeID) {
	for _, member := range e.Base().Members() {
		if member.ID != m.deps.Self && m.deps.Cluster.Alive(member.ID) {
			old = append(old, member.ID)
		}
	}
	return old
}

// learnSettings copies the users and the bucket properties from old members. Without the properties, a new member would
// apply the wrong policy. Members with an older program have no users.
func (m *Manager) learnSettings(ctx context.Context, old []ring.NodeID) error {
	if m.deps.Access.SyncFrom(ctx, old) == 0 || m.deps.Buckets.SyncFrom(ctx, old) == 0 {
		return errors.New("the users and the bucket properties are not stored yet; start the members that are down, and check this disk")
	}
	return nil
}

// beginDrop takes the lock for dropping partitions. Its holder may block on other nodes, so this wait ends with ctx.
func (m *Manager) beginDrop(ctx context.Context) error {
	select {
	case m.dropping <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *Manager) endDrop() { <-m.dropping }

// Incomplete returns nil when all of this node's partitions in the newest epoch are filled. A leaving node must also have
// handed over its hints and settings.
func (m *Manager) Incomplete(e *ring.Epochs) error {
	switch epoch, ps := m.deps.Syncer.Unfilled(); {
	case epoch != e.Newest().Epoch():
		return fmt.Errorf("epoch %d came meanwhile", epoch)
	case len(ps) > 0 && m.deps.Store.Status().Full:
		return fmt.Errorf("%d partitions are being filled, and %w", len(ps), cluster.ErrNoRoom)
	case len(ps) > 0:
		return fmt.Errorf("%d partitions are being filled", len(ps))
	}
	if _, stays := e.Newest().Member(m.deps.Self); !stays {
		if hints := m.deps.Handoff.Pending(); hints > 0 {
			return fmt.Errorf("%d hints for other nodes are still here", hints)
		}
		return m.HandedOver()
	}
	return nil
}
