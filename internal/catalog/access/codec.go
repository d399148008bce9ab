package access

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/wire"
)

// The format of a record. Records are on disks: this package must be able to read each version for ever.
const (
	recordVersion = 1
	maxStamp      = 1 << 62 // so that a stamp can always be counted up
	maxTokens     = 5000    // of a user; each side of a cut may have made maxRemembered
)

// grantFields is an array in the format, as token is.
type grantFields struct {
	Pattern string
	Right   uint8
}

// fields are in the order in which they are stored and sent.
func (r *record) fields(grants *[]grantFields) []any {
	return []any{
		recordVersion, wire.Max(spread.MaxName, &r.name), &r.deleted, &r.revoked,
		&r.made, &r.changed.Stamp, &r.changed.Node, grants, wire.Max(maxTokens, &r.tokens),
	}
}

// Bytes implements spread.Record.
func (r record) Bytes() []byte {
	grants := make([]grantFields, len(r.grants))
	for i, g := range r.grants {
		grants[i] = grantFields{g.Pattern, uint8(g.Right)}
	}
	return wire.Marshal(r.fields(&grants)...)
}

// Identity implements spread.Record.
func (r record) Identity() []byte { return r.Bytes() }

func parseRecord(b []byte) (r record, err error) {
	var grants []grantFields
	if err := wire.Unmarshal(b, r.fields(&grants)...); err != nil {
		return record{}, fmt.Errorf("user: %w", err)
	}
	for _, g := range grants {
		r.grants = append(r.grants, Grant{g.Pattern, Right(g.Right)})
	}
	if err := r.check(); err != nil {
		return record{}, fmt.Errorf("%w: user: %v", wire.ErrMalformed, err)
	}
	return r, nil
}

// check refuses records that no node stores.
func (r record) check() error {
	if err := spread.CheckName(r.name); err != nil {
		return err
	}
	if err := checkGrants(r.grants); err != nil {
		return err
	}
	if !slices.IsSortedFunc(r.grants, compareGrants) {
		return fmt.Errorf("the grants of %s are out of order", r.name)
	}
	if r.newest() > maxStamp {
		return fmt.Errorf("%s has a stamp above %d", r.name, uint64(maxStamp))
	}
	lives := r.made > r.deleted && r.changed.Stamp >= r.made && !r.changed.Node.IsZero()
	if gone := r.made == 0 && r.changed == (spread.Version{}) && len(r.grants)+len(r.tokens) == 0; !lives && !gone {
		return fmt.Errorf("%s neither lives nor is deleted", r.name)
	}
	for i, t := range r.tokens {
		if i > 0 && bytes.Compare(r.tokens[i-1].Hash[:], t.Hash[:]) >= 0 {
			return fmt.Errorf("the tokens of %s are out of order", r.name)
		}
		if t.User <= r.deleted || t.User > r.made || t.Made <= r.revoked || t.Expires < 0 {
			return fmt.Errorf("%s has a token that no user has", r.name)
		}
	}
	return nil
}

func compareGrants(a, b Grant) int {
	return cmp.Or(cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Right, b.Right))
}

// checkGrants refuses patterns that no bucket can match.
func checkGrants(grants []Grant) error {
	if len(grants) > MaxGrants {
		return fmt.Errorf("%d buckets and patterns; use at most %d", len(grants), MaxGrants)
	}
	seen := map[string]bool{}
	for _, g := range grants {
		if beginning, open := strings.CutSuffix(g.Pattern, "*"); !open || beginning != "" {
			if err := spread.CheckName(beginning); err != nil {
				return fmt.Errorf("a bucket, or a pattern that ends with a star: %w", err)
			}
		}
		if g.Right < Read || g.Right > Admin {
			return fmt.Errorf("%s to %s is no right; use read, write or admin", g.Right, g.Pattern)
		}
		if seen[g.Pattern] {
			return fmt.Errorf("%s is given twice; give only its highest right, which includes the lower ones", g.Pattern)
		}
		seen[g.Pattern] = true
	}
	return nil
}
