package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/hinted"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/node/lifecycle"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// hints is the store's hints as the coordinator sees them.
type hints struct {
	store *storage.Store
	gate  *lifecycle.Gate
}

// Put implements coordinator.Hints. A hint that finds no room is refused, and its range is durably marked, so that
// the target learns that it missed something.
func (h hints) Put(ctx context.Context, target ring.NodeID, k replica.Key, o vclock.Object, round uint64) (bool, error) {
	if err := h.gate.Writable(); err != nil {
		return false, err
	}
	ack, err := h.store.PutHint(ctx, target, k, o, round)
	return ack.Fsynced, h.dropped(ctx, target, k, err)
}

// Mint implements coordinator.Hints.
func (h hints) Mint(
	ctx context.Context, target ring.NodeID, k replica.Key, w vclock.Write, applied func(coordinator.Applied),
) (coordinator.Applied, error) {
	if err := h.gate.Writable(); err != nil {
		return coordinator.Applied{}, err
	}
	m, ack, err := h.store.MintHint(ctx, target, k, w, func(m vclock.Minted, round uint64) {
		applied(appliedOf(m, storage.Ack{Round: round}))
	})
	return appliedOf(m, ack), h.dropped(ctx, target, k, err)
}

func (h hints) dropped(ctx context.Context, target ring.NodeID, k replica.Key, err error) error {
	if !errors.Is(err, storage.ErrHintsFull) {
		return storeError(err)
	}
	if markErr := h.store.MarkDropped(ctx, target, k); markErr != nil {
		err = errors.Join(err, markErr)
	}
	return fmt.Errorf("%w: %w", replica.ErrFull, err)
}

// Get implements coordinator.Hints. The hints of an older copy may be of keys that were removed for good. Nor may it say that it has none.
func (h hints) Get(k replica.Key) (replica.Copy, bool, error) {
	if err := h.gate.Writable(); err != nil {
		return replica.Copy{}, false, err
	}
	o, found, round, err := h.store.HintsOf(k)
	if err != nil || !found {
		return replica.Copy{}, false, storeError(err)
	}
	return replica.Copy{Object: o, Digest: o.Digest(k.Bucket, k.Key), Round: round}, true, nil
}

// hintQueue is the store as the worker that replays hints sees it.
type hintQueue struct{ *storage.Store }

// Hints implements hinted.Store. A hint that cannot be read is given up here: the range that it stood for is marked.
func (q hintQueue) Hints(target ring.NodeID, after hinted.Cursor, maxItems, maxBytes int) ([]replica.Hint, hinted.Cursor, bool, error) {
	from, _ := after.(storage.HintCursor)
	page, next, more, err := q.Store.Hints(target, from, maxItems, maxBytes)
	if err != nil {
		return nil, nil, false, err
	}
	out := page[:0]
	for _, h := range page {
		if !h.Corrupt {
			out = append(out, h)
		} else if err := q.giveUp(h); err != nil {
			return nil, nil, false, err
		}
	}
	return out, next, more, nil
}

// giveUp replaces an unreadable hint by the mark that something was lost: first the mark, so that a crash between the
// two loses nothing.
func (q hintQueue) giveUp(h replica.Hint) error {
	ctx := context.Background() // both are local and short
	if err := q.MarkDropped(ctx, h.Target, h.Key); err != nil {
		return err
	}
	_, err := q.DeleteHint(ctx, h.Target, h.Key, vclock.Digest{})
	return err
}

// receiver is this node's copy as other nodes' hints reach it.
type receiver struct {
	ownCopy
	epochs func() *ring.Epochs
	self   ring.NodeID
	gate   *lifecycle.Gate
	hinted func(partition int) // called after each merge
}

// Merge implements hinted.Receiver.
func (r receiver) Merge(ctx context.Context, k replica.Key, o vclock.Object, opt replica.MergeOptions) error {
	if err := r.gate.Writable(); err != nil {
		return err
	}
	defer r.hinted(k.Partition)
	return r.ownCopy.Merge(ctx, k, o, opt)
}

// MarkBehind implements hinted.Receiver.
func (r receiver) MarkBehind(ctx context.Context, partitions []int) error {
	for { // buckets may get partitions of their own while the marks wait for their turn
		numbered := r.Numbered()
		if err := r.SetMark(ctx, r.alsoOwn(partitions), replica.MarkBehind); err != nil || r.Numbered() == numbered {
			return err
		}
	}
}

// alsoOwn adds the partitions that single buckets have in the same slices, as far as this node holds them: who tells may
// not know yet that these buckets have their own, and mean them as well.
func (r receiver) alsoOwn(partitions []int) []int {
	e := r.epochs()
	if e == nil {
		return partitions
	}
	all := partitions
	for _, p := range partitions {
		for g := 1; g <= r.Numbered(); g++ {
			if own := g*e.Q() + p; p < e.Q() && e.Holds(own, r.self) && !slices.Contains(partitions, own) {
				all = append(all[:len(all):len(all)], own)
			}
		}
	}
	return all
}
