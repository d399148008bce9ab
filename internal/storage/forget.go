package storage

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/ring"
)

// Forget is Drop, and deletes all hints, too. It returns when the index's tables have these deletions and all earlier ones, so that no damage of the
// journal brings anything back. It is for a node without whose statements others may have reaped keys. After an error, it may be called again.
func (s *Store) Forget(ctx context.Context, partitions []int) error {
	if err := s.Drop(ctx, partitions); err != nil {
		return err
	}
	for _, t := range s.HintTargets() {
		if err := s.deleteHints(ctx, t.ID); err != nil {
			return err
		}
	}
	var last uint64
	for _, p := range partitions {
		last = max(last, s.deleted.last(s.groups().slice(p)))
	}
	if last > s.inTables.Load() {
		s.writeTables(ctx)
	}
	if last > s.inTables.Load() {
		return errors.New("the index has not written the deletions to a table yet")
	}
	return nil
}

// deleteHints deletes the hints for a target. Nobody may store any meanwhile.
func (s *Store) deleteHints(ctx context.Context, target ring.NodeID) error {
	for after := (HintCursor{}); ; {
		page, next, more, err := s.Hints(target, after, 0, 0)
		if err != nil {
			return err
		}
		for _, h := range page {
			if _, err := s.DeleteHint(ctx, target, h.Key, h.Digest); err != nil {
				return err
			}
		}
		if !more {
			return nil
		}
		after = next
	}
}
