package replica

import (
	"fmt"

	"github.com/dunlindb/dunlin/vclock"
)

// Update is a client's write whose result depends on what the key holds, such as an increment. A store applies it to its copy in
// one step, so updates through one node never start from the same value.
type Update struct {
	// Read is what the coordinator has read of other replicas, and Round the earliest reap round of that read.
	Read  vclock.Object
	Round uint64
	// Apply returns the record after the write, given the copy merged with Read. It runs in the store's writer loop, so it must not
	// block. The record is stored even if nothing was minted.
	Apply func(vclock.Minter, vclock.Record) (vclock.Minted, error)
	// Deletes: the result is a tombstone, which a nearly full disk still takes.
	Deletes bool
	// Replaces: the write does not build on the old value, so it may replace a damaged copy that no other node can heal.
	Replaces bool
}

// Run applies the update to a copy whose partition is in the given reap round. A read of an earlier round may hold what has been
// reaped since, so Run returns ErrStaleRound if such a read would change the copy. Other errors are those of Apply.
func (u *Update) Run(m vclock.Minter, cur vclock.Record, round uint64) (vclock.Minted, error) {
	merged := cur.Absorb(u.Read)
	if u.Round < round {
		if !merged.Equal(cur.Object) {
			return vclock.Minted{}, fmt.Errorf("%w: the read before the write is of round %d, this copy of round %d", ErrStaleRound, u.Round, round)
		}
		merged = cur
	}
	return u.Apply(m, merged)
}
