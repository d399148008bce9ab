package node

import (
	"context"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/node/lifecycle"
	"github.com/dunlindb/dunlin/ring"
)

// reaperView is the cluster as the reaper sees it.
type reaperView struct {
	*cluster.Cluster
	gate *lifecycle.Gate
}

// Ring implements reaper.View: nil while members change, since those of one layout are then not all that hold copies. It is nil as well while this
// directory may be an older copy: if this node had keys removed, it would enter later reap rounds with its old objects.
func (v reaperView) Ring() *ring.Ring {
	if v.gate.Current() != nil {
		return nil
	}
	if e := v.Epochs(); e != nil && !e.Changing() && v.Heard() == e.Newest().Epoch() {
		return e.Base()
	}
	return nil
}

// Newest implements reaper.View: that an epoch was decided ends rounds of older ones, also while this node prepares for it.
func (v reaperView) Newest() uint64 { return v.Heard() }

// Learn implements reaper.View. It does not wait until this node is prepared for the epoch: nodes that gain partitions of
// each other ask each other while they prepare.
func (v reaperView) Learn(ctx context.Context, from ring.NodeID, epoch uint64) error {
	return v.Hear(ctx, from, epoch)
}
