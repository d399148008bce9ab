package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
	"github.com/dunlindb/dunlin/internal/wire"
)

// Remove deletes, or prunes if its statement asks for that, each record that is exactly what its statement says,
// durably, and takes all the keys off what is under removal in the round. It returns how many records are gone or
// pruned, of those that had been absent before included; one that differs, is incomplete or cannot be read stays. The round is one that the store has entered, be it an
// earlier one: a later one is ErrNotEntered. Other errors are as with Confirm and PutMeta.
func (s *reaping) Remove(ctx context.Context, p int, round uint64, ks []replica.Statement) (removed int, err error) {
	var r *removal
	stored, err := s.stated(p, ks)
	if err != nil {
		return 0, err
	}
	err = s.finish(ctx, p, round, ks, func(txn *update) (*removal, error) {
		r = &removal{s: s, txn: txn}
		for _, st := range stored {
			if err := r.take(st); err != nil {
				return nil, err
			}
		}
		return r, nil
	})
	if err != nil {
		return 0, err
	}
	s.metrics.reaped.Add(float64(len(r.entries) - r.pruned))
	s.metrics.pruned.Add(float64(r.pruned))
	return r.gone, nil
}

// Unmark takes keys off what is under removal in a round; what another round has under removal stays. Errors are as
// with Remove.
func (s *reaping) Unmark(ctx context.Context, p int, round uint64, ks []replica.Statement) error {
	return s.finish(ctx, p, round, ks, func(txn *update) (*removal, error) { return &removal{s: s, txn: txn}, nil })
}

// finish takes keys off what is under removal, in one transaction with what remove does, while all shards stand.
func (s *reaping) finish(ctx context.Context, p int, round uint64, ks []replica.Statement, remove func(*update) (*removal, error)) error {
	ks, err := s.stated(p, ks)
	if err != nil {
		return err
	}
	slice := s.groups().slice(p)
	if err := s.Healthy(); err != nil {
		return err
	}
	if err := s.guard.Check(diskguard.NoUpkeep); err != nil {
		return err
	}
	err = s.exclusive(ctx, func() error {
		if own := s.rounds.get(slice); round > own {
			return fmt.Errorf("%w: round %d of partition %d, which is in round %d", ErrNotEntered, round, p, own)
		}
		txn := s.newUpdate()
		defer txn.Discard()
		r, err := remove(txn)
		if err != nil {
			return err
		}
		var unmarked []string
		for _, st := range ks {
			object := record.EncodeKey(st.Key)
			if m, ok := s.removing.get(slice, object); !ok || m.round != round {
				continue
			}
			unmarked = append(unmarked, string(object))
			if err := txn.Delete(removingKey(object)); err != nil {
				return fmt.Errorf("%w: %w", ErrTooLarge, err)
			}
		}
		if len(unmarked) == 0 && !r.dirty {
			return nil
		}
		if err := r.logExpired(); err != nil {
			return err
		}
		err = r.commit()
		r.settle(err)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrCommit, err)
		}
		s.removing.drop(slice, unmarked)
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.syncDisk(); err != nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	return nil
}

// removal is the deletions of one transaction.
type removal struct {
	s       *reaping
	txn     *update
	entries []*entry // deleted or pruned
	pruned  int
	again   [][]byte // absent, but perhaps not on the disk
	deleted [][]byte // the index's keys of the records that the transaction deletes
	gone    int
	dirty   bool
}

func (r *removal) take(st replica.Statement) error {
	if r.s.drops.has(r.s.partition(st.Key)) {
		return nil // a pruned record could be written behind its deletion
	}
	key := record.EncodeKey(st.Key)
	l, err := r.s.verify(r.txn.Txn, st.Key, key)
	switch {
	case errors.Is(err, ErrCorrupt):
		return nil
	case err != nil:
		return err
	case !l.found:
		r.gone++
		if !r.s.shardOf(key).suspect(key) {
			return nil
		}
		r.again = append(r.again, key)
	case l.header.Incomplete:
		return nil
	case asksToPrune(st.Digest, l.header):
		return r.prune(st.Key, key)
	case l.header.Digest != st.Digest:
		return nil
	case l.header.Life == replica.Life{}:
		return nil // nobody states that
	default:
		r.gone++
		r.entries = append(r.entries, &entry{key: key, k: st.Key, was: headerTally(key, l.header), old: l})
	}
	r.dirty, r.deleted = true, append(r.deleted, key)
	if err := r.txn.Delete(key); err != nil {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return nil
}

// prune takes births from a record that is as its statement says.
func (r *removal) prune(k replica.Key, key []byte) error {
	l, err := r.s.load(r.txn.Txn, k, key)
	if err != nil {
		return nil // it is corrupt, and stays
	}
	next, ok := pruned(l.record)
	if !ok {
		return nil
	}
	e := &entry{key: key, k: k, rec: next, digest: next.Digest(k.Bucket, k.Key), was: headerTally(key, l.header), old: l}
	enc := wire.NewEncoder()
	defer enc.Free()
	next.Encode(enc)
	h := record.NewHeader(next, e.digest, false)
	h.Short = r.s.format == FormatShort
	if err := r.txn.setRecord(e, h, enc.Bytes()); err != nil {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	r.entries, r.pruned, r.dirty = append(r.entries, e), r.pruned+1, true
	r.gone++
	return nil
}

// settle does for the changes what a shard does for its batch.
func (r *removal) settle(err error) {
	var txn index.Txn
	if err != nil {
		txn = r.s.index.Snapshot()
		defer txn.Discard()
	}
	for _, e := range r.entries {
		sh := r.s.shardOf(e.key)
		is := e.tally()
		if err != nil {
			is = e.look(&r.s.engine, txn)
		}
		switch {
		case err == nil:
			delete(sh.suspects, string(e.key))
		case !isNotWritten(err):
			sh.suspects[string(e.key)] = struct{}{}
		}
		r.s.forest.update(r.s.partition(e.k), e, is)
		r.s.follow(e, err)
		r.s.cache.Forget(e.key)
	}
	for _, key := range r.again {
		if err == nil {
			delete(r.s.shardOf(key).suspects, string(key))
		}
	}
}

// commit commits a removal, and deletes the names of its records. All shards stand.
func (r *removal) commit() error {
	size := len(r.txn.frame)
	for _, key := range r.deleted {
		size += len(key) + entryOverhead
	}
	deleteNames := func(u *update) error {
		for _, key := range r.deleted {
			if err := u.deleteName(key); err != nil {
				return err
			}
		}
		return nil
	}
	if size <= batchIndex {
		if err := deleteNames(r.txn); err != nil {
			return notWritten{err}
		}
		return r.s.commit(r.txn)
	}
	// Peers choose how many keys a removal has, and the names of many long keys do not fit into the same transaction.
	err := r.s.commit(r.txn)
	if err == nil && len(r.deleted) > 0 {
		_ = r.s.update(deleteNames) // a failure is logged, and leaves only spare names
	}
	return err
}

// expiredAtOnce entries of the longest keys fit a transaction.
const expiredAtOnce = 100

// logExpired appends entries for the expired values that a removal deletes. They get commits of their own before the removal, which
// may fill a transaction. Reads do not show these values any more. All shards stand.
func (r *removal) logExpired() error {
	s := r.s
	expired := slices.DeleteFunc(slices.Clone(r.entries), func(e *entry) bool {
		pruned := !e.rec.IsZero()
		return pruned || e.old.header.Life.Expiry == 0 || sweep.Empty(e.old.header.Life) || !s.logs.Has(e.k.Bucket)
	})
	for some := range slices.Chunk(expired, expiredAtOnce) {
		err := s.commitLogs(func(_ changelog.Writer, c *changelog.Commit) error {
			for _, e := range some {
				s.logs.Add(c, changelog.Change{Bucket: e.k.Bucket, Key: e.k.Key, Slice: partitionOf(e.key)})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
