package storage

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// UpdateAsync is MintAsync for a write that depends on what the key holds. Its errors also include those of replica.Update.Run.
func (s *writer) UpdateAsync(
	ctx context.Context, k replica.Key, u replica.Update, applied func(m vclock.Minted, round uint64), done func(vclock.Minted, Ack, error),
) (abandon func() bool) {
	o := &op{} // not of the pool: it may be abandoned late
	o.asUpdate(ctx, k, &u, applied)
	return s.queueAsync(o, done)
}

// UpdateHint is MintHint for a write that depends on what the key holds. Its errors also include those of replica.Update.Run.
func (s *hintStore) UpdateHint(
	ctx context.Context, target ring.NodeID, k replica.Key, u replica.Update, applied func(m vclock.Minted, round uint64),
) (vclock.Minted, Ack, error) {
	o := s.newOp()
	defer s.free(o)
	o.asUpdate(ctx, k, &u, applied)
	o.hint, o.target = true, target
	if err := s.submit(o); err != nil {
		return vclock.Minted{}, Ack{}, err
	}
	return o.minted, o.ack, nil
}

func (o *op) asUpdate(ctx context.Context, k replica.Key, u *replica.Update, applied func(vclock.Minted, uint64)) {
	o.ctx, o.k, o.update, o.applied = ctx, k, u, applied
	o.size, o.level = int64(weigh(u.Read))+opOverhead, diskguard.NoClient
	if u.Deletes {
		o.level = diskguard.NoDelete
	}
}

// update applies an op's replica.Update to an entry, whose partition is in the given reap round.
func (b *batch) update(o *op, e *entry, round uint64) {
	if e.old.outlined { // an outline has no values
		if o.err = b.completeFor(o, e); o.err != nil {
			return
		}
	}
	anew, err := b.writable(e, o.update.Replaces)
	if err != nil {
		o.err = err
		return
	}
	if o.minted, o.err = o.update.Run(b.sh.minter(), e.rec, round); o.err != nil {
		return
	}
	b.storeMinted(o, e, !o.minted.Existing || !sameState(e.rec.Object, o.minted.Record.Object), anew)
}

// writable returns why a client's write cannot be applied to an entry. anew: the entry is damaged, and the write replaces it,
// because no other node can heal it.
func (b *batch) writable(e *entry, mayReplace bool) (anew bool, err error) {
	e.giveUpCorruptHint()
	switch {
	case mayReplace && (errors.Is(e.err, ErrCorrupt) || e.incomplete) && b.sh.s.opt.Alone(b.sh.s.outside(e.k)):
		return true, nil
	case e.err == nil && e.incomplete:
		return false, ErrIncomplete
	}
	return false, e.err
}
