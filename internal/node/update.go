package node

import (
	"context"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// UpdateAsync implements coordinator.Store.
func (l local) UpdateAsync(
	ctx context.Context, k replica.Key, u replica.Update, applied func(coordinator.Applied), done func(coordinator.Applied, error),
) (abandon func() bool) {
	if err := l.gate.Writable(); err != nil {
		done(coordinator.Applied{}, err)
		return func() bool { return false }
	}
	return l.store.UpdateAsync(ctx, k, u, func(m vclock.Minted, _ uint64) {
		applied(appliedOf(m, storage.Ack{Round: l.store.Round(k.Partition)})) // as in MintAsync
	}, func(m vclock.Minted, ack storage.Ack, err error) {
		done(appliedOf(m, ack), storeError(err))
	})
}

// Update implements coordinator.Hints.
func (h hints) Update(
	ctx context.Context, target ring.NodeID, k replica.Key, u replica.Update, applied func(coordinator.Applied),
) (coordinator.Applied, error) {
	if err := h.gate.Writable(); err != nil {
		return coordinator.Applied{}, err
	}
	m, ack, err := h.store.UpdateHint(ctx, target, k, u, func(m vclock.Minted, round uint64) {
		applied(appliedOf(m, storage.Ack{Round: round}))
	})
	return appliedOf(m, ack), h.dropped(ctx, target, k, err)
}

func appliedOf(m vclock.Minted, ack storage.Ack) coordinator.Applied {
	return coordinator.Applied{Object: m.Record.Object, Dot: m.Dot, Existing: m.Existing, Fsynced: ack.Fsynced, Round: ack.Round}
}
