package storage

import (
	"context"
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// MarkDropped durably notes that hints for a target were dropped, or not taken, of the partition of a key: the target
// does not get to know of something. It counts at once, whatever the error. Errors are as with PutMeta.
func (s *hintStore) MarkDropped(ctx context.Context, target ring.NodeID, k replica.Key) error {
	if err := s.groups().checkRange(k.Partition, k.Bucket); err != nil {
		return err
	}
	s.hints.marking <- struct{}{} // Number may be changing it
	p := s.partition(s.at(k))
	s.hints.mark(target, p)
	<-s.hints.marking
	return s.storeDropped(ctx, target, p)
}

func (s *hintStore) storeDropped(ctx context.Context, target ring.NodeID, p int) error {
	return s.change(ctx, func(txn *update) error { return txn.Set(droppedKey(s.groups(), target, p), droppedValue) })
}

// Dropped returns, ascending, the partitions of which hints for the target were dropped. It does not touch the disk.
func (s *hintStore) Dropped(target ring.NodeID) []replica.Dropped { return s.hints.droppedOf(target) }

// DroppedTargets returns the nodes for which hints were dropped, by id. It does not touch the disk.
func (s *hintStore) DroppedTargets() []ring.NodeID { return s.hints.droppedTargets() }

// ClearDropped durably forgets the marks that Dropped gave, but those that were set again since. On a full disk they are forgotten until the next
// start, or a node whose disk is full could not leave. Other errors are as with PutMeta.
func (s *hintStore) ClearDropped(ctx context.Context, target ring.NodeID, ranges []replica.Dropped) error {
	ranges = s.hints.same(target, ranges)
	if len(ranges) == 0 {
		return ctx.Err()
	}
	err := s.change(ctx, func(txn *update) error {
		for _, r := range ranges {
			if err := txn.Delete(droppedKey(s.groups(), target, r.Partition)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, ErrFull) {
		return err
	}
	// What was marked in the meantime may have been written before the deletion.
	for _, p := range s.hints.unmark(target, ranges) {
		s.hints.mark(target, p)
		if err := s.storeDropped(ctx, target, p); err != nil {
			return fmt.Errorf("mark partition %d again: %w", p, err)
		}
	}
	return nil
}
