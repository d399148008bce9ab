package ring

import "slices"

// Abandoned reports whether id holds partition p only for a change that a join has overtaken. The base can give the newest epoch all
// that such a copy has, so nobody fills the copy further.
//
// A copy is not abandoned if a member was removed since id gained the copy. The copy may be the last one of that member's writes.
// Nor is a copy abandoned if half of the base's primaries are removed. Hints stand in for those primaries, and end in this copy.
func (e *Epochs) Abandoned(p int, id NodeID) bool {
	if len(e.rings) < 3 || e.reading > 0 || e.Base().IsPrimary(p, id) || e.Newest().IsPrimary(p, id) || !e.Holds(p, id) {
		return false
	}
	if old := e.Base().Primaries(p); 2*len(slices.DeleteFunc(slices.Clone(old), e.Removed)) <= len(old) {
		return false
	}
	for i, r := range e.rings {
		lostSince := func(lost NodeID) bool { return inAny(e.rings[:i+1], lost) && !r.layout.IsRemoved(lost) }
		if r.IsPrimary(p, id) && slices.ContainsFunc(e.removed, lostSince) {
			return false
		}
	}
	return slices.ContainsFunc(e.Newest().Members(), func(m Member) bool { return !inAny(e.rings[:2], m.ID) })
}

func inAny(rings []*Ring, id NodeID) bool {
	return slices.ContainsFunc(rings, func(r *Ring) bool { _, member := r.Member(id); return member })
}
