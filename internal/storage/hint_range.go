package storage

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
)

// maxHintsScanned bounds the headers that LiveHintTargets reads for one target.
const maxHintsScanned = 10_000

// LiveHintTargets returns the targets, ordered by id, for which the store may hold a hint with a live value in the range. Hints that
// have only tombstones or expired values do not count. A corrupt hint counts, and so does a target with too many hints to read.
// If the bucket has no hints, the call does not touch the disk. Errors: ErrRead, ErrClosed and the context's.
func (s *hintStore) LiveHintTargets(ctx context.Context, r replica.KeyRange) ([]ring.NodeID, error) {
	return s.liveHintTargets(ctx, r, maxHintsScanned)
}

func (s *hintStore) liveHintTargets(ctx context.Context, r replica.KeyRange, limit int) (targets []ring.NodeID, err error) {
	held := s.hints.slicesOf(r.Bucket)
	if len(held) == 0 {
		return nil, nil
	}
	scan := hintScan{KeyRange: r, now: s.opt.Now().UnixMilli(), limit: limit}
	err = s.view(func(txn index.Txn) error {
		for _, target := range slices.SortedFunc(maps.Keys(held), ring.NodeID.Compare) {
			live, err := scan.mayFindLive(ctx, txn, target, held[target])
			if err != nil {
				return err
			}
			if live {
				targets = append(targets, target)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return targets, nil
}

// hintScan reads the headers of the hints in a range.
type hintScan struct {
	replica.KeyRange
	now   int64 // Unix milliseconds
	limit int   // headers of one target
}

// mayFindLive reports false if the scan has read all of a target's hints in the range, and none has a live value.
func (h hintScan) mayFindLive(ctx context.Context, txn index.Txn, target ring.NodeID, inSlices []int) (bool, error) {
	it := txn.Iterate(append([]byte{spaceHint}, target[:]...), nil)
	defer it.Close()
	first, left := (&ListRequest{Prefix: h.Prefix, After: h.After}).first(), h.limit
	for _, slice := range inSlices {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		base := hintKey(target, record.AppendRange(nil, slice, h.Bucket))
		prefix := slices.Concat(base, []byte(h.Prefix))
		for it.Seek(slices.Concat(base, []byte(first))); it.Valid() && bytes.HasPrefix(it.Key(), prefix); it.Next() {
			if h.Before != "" && string(it.Key()[len(base):]) >= h.Before {
				break
			}
			if left--; left < 0 {
				return true, nil
			}
			stored, err := it.Entry()
			if err != nil {
				return false, readError(err)
			}
			if header, _, err := record.Decode(it.Key(), stored.Value); err != nil || !header.Life.Over(h.now) {
				return true, nil
			}
		}
	}
	return false, nil
}
