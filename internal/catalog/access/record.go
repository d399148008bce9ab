package access

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/vclock"
)

// record is what is known of the users of one name: at most one of them lives, the others were deleted before.
//
// Deletions and revocations are stamps that only grow, so no merge takes one back, and they need no more room with time. A token
// belongs to the user for whom it was made. A later user of the same name has a higher stamp, and none of the earlier tokens.
type record struct {
	name    string
	deleted vclock.Stamp // users made until then are deleted
	revoked vclock.Stamp // tokens made until then are revoked

	made    vclock.Stamp   // when the user was made; 0: there is none
	changed spread.Version // when the user got these grants
	grants  []Grant        // sorted by pattern
	tokens  []token        // sorted by hash
}

// token has the names and the order of its format.
type token struct {
	Hash    [sha256.Size]byte
	User    vclock.Stamp // when its user was made
	Made    vclock.Stamp
	Expires int64 // Unix milliseconds; 0: never
	Revoked bool
}

func (t token) expired(now time.Time) bool { return t.Expires != 0 && now.UnixMilli() >= t.Expires }

// Name implements spread.Record.
func (r record) Name() string { return r.name }

// merge returns what both records know. Of grants the newest change of the newest user wins.
func (r record) merge(with record) record {
	if cmp.Or(cmp.Compare(with.made, r.made), with.changed.Compare(r.changed), slices.CompareFunc(with.grants, r.grants, compareGrants)) > 0 {
		r.made, r.changed, r.grants = with.made, with.changed, with.grants
	}
	r.deleted, r.revoked = max(r.deleted, with.deleted), max(r.revoked, with.revoked)
	tokens := slices.Concat(r.tokens, with.tokens)
	slices.SortFunc(tokens, func(a, b token) int { // of one hash, a revoked token is first, and stays
		return cmp.Or(bytes.Compare(a.Hash[:], b.Hash[:]), compareBools(b.Revoked, a.Revoked),
			cmp.Compare(a.Expires, b.Expires), cmp.Compare(a.Made, b.Made), cmp.Compare(a.User, b.User))
	})
	r.tokens = slices.CompactFunc(tokens, func(a, b token) bool { return a.Hash == b.Hash })
	return r.tidy()
}

// forget drops the tokens that expired an hour ago. Until then a list shows them, and a node whose clock is behind does not take a
// revoked one again.
func (r record) forget(now time.Time) record {
	r.tokens = slices.DeleteFunc(slices.Clone(r.tokens), func(t token) bool { return t.expired(now.Add(-time.Hour)) })
	return r
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// tidy drops what deletions and revocations cover. r.tokens must be the caller's own.
func (r record) tidy() record {
	if r.made <= r.deleted {
		r.made, r.changed, r.grants = 0, spread.Version{}, nil
	}
	r.tokens = slices.DeleteFunc(r.tokens, func(t token) bool { return t.User <= r.deleted || t.Made <= r.revoked })
	return r
}

// newest returns the highest stamp in the record. Each change has a higher one, also if the clock of its node is behind.
func (r record) newest() vclock.Stamp {
	s := max(r.deleted, r.revoked, r.made, r.changed.Stamp)
	for _, t := range r.tokens {
		s = max(s, t.Made)
	}
	return s
}
