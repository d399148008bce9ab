package feed

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
)

const (
	catchUpFormat = 1
	catchUpFields = 5
)

var errUntil = fmt.Errorf("%w; send the until of the last page unchanged, or none", ErrUntil)

// catchUp is the end of a catch-up (rule 19). Followers hold it as the text Page.Until. It is no part of the cursor, because a follower
// that comes back later needs a later end.
type catchUp struct {
	scope tag
	epoch uint64 // the oldest live one at the first scan; 0: there was no scan yet
	// moving: members have changed since the first scan, so the logs may repeat entries behind their ends.
	moving bool
	ends   map[tag]uint64 // for each member, the number that the follower must pass
}

// lacks reports whether the catch-up has no end for a member yet. A request without a catch-up lacks none.
func (c *catchUp) lacks(member tag) bool {
	if c == nil {
		return false
	}
	_, has := c.ends[member]
	return !has
}

// passes notes how far the follower has read a member's log, and reports whether that position is at the end or beyond.
func (c *catchUp) passes(member tag, page replica.LogPage, at replica.LogPosition, more bool) bool {
	switch {
	case !more:
		c.ends[member] = at.Number
	case c.lacks(member) && page.Pinned:
		c.ends[member] = page.Next.Seen
	}
	return !c.lacks(member) && at.Number >= c.ends[member]
}

// noteEpoch notes the oldest live epoch of a page, and whether members were changing then.
func (c *catchUp) noteEpoch(oldest uint64, moving bool) {
	c.epoch, c.moving = oldest, c.moving || moving || c.epoch != 0 && c.epoch != oldest
}

// String returns the catch-up in base64url.
func (c *catchUp) String() string {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(catchUpFields)
	e.Uint(catchUpFormat)
	e.Raw(c.scope[:])
	e.Uint(c.epoch)
	e.Bool(c.moving)
	e.Array(2 * len(c.ends))
	for _, member := range sortedTags(c.ends) {
		e.Raw(member[:])
		e.Uint(c.ends[member])
	}
	return seal(e)
}

// parseCatchUp accepts only what String returns. Its error wraps ErrUntil.
func parseCatchUp(text string) (*catchUp, error) {
	d, ok := unseal(text)
	if !ok {
		return nil, errUntil
	}
	d.ArrayOf(catchUpFields)
	d.Uint()
	c := &catchUp{ends: map[tag]uint64{}}
	d.Fixed(c.scope[:])
	c.epoch, c.moving = d.Uint(), d.Bool()
	for range d.Array(2*maxPositions) / 2 {
		var member tag
		d.Fixed(member[:])
		c.ends[member] = d.Uint()
	}
	if d.Done() != nil || c.String() != text {
		return nil, errUntil
	}
	return c, nil
}

func sortedTags[V any](m map[tag]V) []tag {
	return slices.SortedFunc(maps.Keys(m), func(a, b tag) int { return bytes.Compare(a[:], b[:]) })
}
