package selfheal

import (
	"context"
	"errors"
	"strings"

	"github.com/dunlindb/dunlin/internal/cluster"
)

// Filled implements admin.SelfHealing.
func (k *Keeper) Filled() error {
	if e := k.Cluster.Epochs(); e != nil && e.Base().Epoch() == 1 && k.inOldestEpoch() { // a founder
		k.filled.Store(true)
	}
	if k.filled.Load() {
		return nil
	}
	text := "this node's join has not ended"
	if waiting := k.Cluster.Progress().Waiting; len(waiting) > 0 {
		text += ", and waits for members " + strings.Join(waiting, "; ")
	}
	if advice := cluster.RoomOf(k.Cluster).Advice(); advice != "" {
		text += "; " + advice
	}
	return errors.New(text)
}

func (k *Keeper) inOldestEpoch() bool {
	e := k.Cluster.Epochs()
	if e == nil {
		return false
	}
	_, member := e.Base().Member(k.Self.ID)
	return member
}

// checkFilled notes when the join has ended on all members that answer. A member that still writes to the older epoch could not do
// without the next machine that an autoscaler takes away.
func (k *Keeper) checkFilled(ctx context.Context) {
	if !k.inOldestEpoch() || k.Filled() == nil {
		return
	}
	found := k.survey(ctx)
	if found.Epochs == nil {
		return
	}
	for _, m := range found.Members {
		if m.Changing && !found.Epochs.Changing() {
			return
		}
	}
	k.filled.Store(true)
}
