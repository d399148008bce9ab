package crdt

import (
	"strings"

	"github.com/dunlindb/dunlin/vclock"
)

// OnlyRemoves reports whether the change drops elements or fields, and sets nothing but the objects around those fields.
func (c Change) OnlyRemoves() bool {
	for i, e := range c.edits {
		encloses := e.value == object && i+1 < len(c.edits) && strings.HasPrefix(c.edits[i+1].path, e.path)
		if !e.drop && !encloses {
			return false
		}
	}
	return c.op == opUpdate && len(c.edits) > 0
}

// Enlarges reports whether the change would give the key o its first value, or a larger one. All counts have the same size. now is in
// Unix milliseconds.
func (c Change) Enlarges(o vclock.Object, now int64) bool {
	k := gather(o, c.typ, now, false)
	if len(k.values) == 0 {
		return true
	}
	if c.typ == Counter {
		return false
	}
	before := k.size()
	if c.Replaces() {
		k.entries = nil
	}
	k.edit(c.edits, vclock.Dot{}, 0)
	return k.size() > before
}

// HasReceipt reports whether a key of type t shows that a request was applied. now is in Unix milliseconds.
func HasReceipt(o vclock.Object, t Type, id vclock.WriteID, now int64) bool {
	s := gather(o, t, now, false).state
	known, _ := s.applied(requestOf(id)) // the error means that the receipt is another request's
	return known
}
