package crdt

import "slices"

// settle moves the amounts of receipts that subtract into their rows, so that the receipts can age as others do. The value stays
// the same. It spares the latest keep of each node that are not too old: a repeat below a row's voidTo can no longer be corrected.
func (s *state) settle(now int64, keep int) {
	var voids []*receipt
	for i := range s.receipts {
		if r := &s.receipts[i]; s.subtracts(r) {
			voids = append(voids, r)
		}
	}
	slices.SortFunc(voids, func(a, b *receipt) int { return b.dot.Compare(a.dot) }) // node by node, the latest first
	spared := 0
	for i, r := range voids {
		if i > 0 && r.dot.Actor.Node != voids[i-1].dot.Actor.Node {
			spared = 0
		}
		current := s.rowOf(r.dot)
		if spared < keep && !r.tooOld(now) && r.dot.Counter > current.voidTo {
			spared++
			continue
		}
		current.cutSum += r.amount
		current.voidTo = max(current.voidTo, r.dot.Counter)
	}
}

// hasSettled reports whether a row has settled receipts, which only version 2 of the format can store.
func (s *state) hasSettled() bool {
	return slices.ContainsFunc(s.rows, func(r row) bool { return r.voidTo > 0 })
}
