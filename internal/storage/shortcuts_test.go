package storage

import (
	"context"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

// Mint is the blocking form of MintAsync.
func (s *Store) Mint(
	ctx context.Context, k replica.Key, w vclock.Write, applied func(m vclock.Minted, round uint64),
) (vclock.Minted, Ack, error) {
	o := s.newOp()
	defer s.free(o)
	o.asMint(ctx, k, &w, applied)
	if err := s.submit(o); err != nil {
		return vclock.Minted{}, Ack{}, err
	}
	return o.minted, o.ack, nil
}

// Digest is Get without the record. It too verifies the whole record.
func (s *Store) Digest(k replica.Key) (Stored, error) {
	return s.get(k, false, false)
}
