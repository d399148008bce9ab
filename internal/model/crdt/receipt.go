package crdt

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

const (
	// keptReceipts is how many receipts of each node a key keeps.
	keptReceipts = 128
	// receiptAge is how long a key keeps a receipt.
	receiptAge = 24 * time.Hour
)

// requestID is a short form of a client's write id: hashes of its Idempotency-Key and of the rest of the request.
type requestID struct {
	key  uint64
	body uint32
}

func requestOf(id vclock.WriteID) requestID {
	return requestID{binary.BigEndian.Uint64(id.Key[:]), binary.BigEndian.Uint32(id.Body[:])}
}

// receipt records that an attempt of a request with an Idempotency-Key was applied.
type receipt struct {
	request requestID
	stamp   vclock.Stamp
	dot     vclock.Dot
	amount  int64
	void    bool // an earlier attempt of the request was applied, too, or an attempt was cut
}

// receiptOf returns the receipt of a write that has minted the sibling.
func receiptOf(w Write, s *vclock.Sibling) receipt {
	return receipt{request: requestOf(w.ID), stamp: s.Stamp, dot: s.Dot, amount: w.Change.amount}
}

func (r *receipt) tooOld(now int64) bool { return r.stamp.Millis() < now-receiptAge.Milliseconds() }

// compareReceipts puts the attempts of one request side by side, the first one first.
func compareReceipts(a, b *receipt) int {
	switch {
	case a.request.key != b.request.key:
		return cmp.Compare(a.request.key, b.request.key)
	case a.request != b.request || a.stamp != b.stamp:
		return cmp.Or(cmp.Compare(a.request.body, b.request.body), cmp.Compare(a.stamp, b.stamp))
	case a.dot == b.dot:
		return 0
	}
	return a.dot.Compare(b.dot)
}

// subtracts reports whether the receipt's amount is in a row's sum, and must not count.
func (s *state) subtracts(r *receipt) bool {
	if !r.void || r.amount == 0 {
		return false
	}
	row := s.rowOf(r.dot)
	return row != nil && r.dot.Counter > max(row.cutTo, row.voidTo)
}

// addReceipts adds sorted receipts, and voids repeats by the present rows.
func (s *state) addReceipts(more []receipt) {
	if len(more) > 0 {
		s.receipts = union(s.receipts, more, compareReceipts, func(r, other *receipt) { r.void = r.void || other.void })
	}
	s.voidRepeats()
}

// voidRepeats makes all but the first attempt of each request void. If a delete or a whole value has cut a later attempt, it has
// removed the request, so the first attempt is void, too.
func (s *state) voidRepeats() {
	first := 0
	for i := 1; i < len(s.receipts); i++ {
		r := &s.receipts[i]
		if r.request != s.receipts[first].request {
			first = i
			continue
		}
		r.void = true
		if s.isCut(r.dot) {
			s.receipts[first].void = true
		}
	}
}

// applied reports whether the state has a receipt for a request. It returns vclock.ErrIDReused if it has one for another request
// with the same Idempotency-Key instead.
func (s *state) applied(id requestID) (known bool, err error) {
	i, _ := slices.BinarySearchFunc(s.receipts, id.key, func(r receipt, key uint64) int { return cmp.Compare(r.request.key, key) })
	for ; i < len(s.receipts) && s.receipts[i].request.key == id.key; i++ {
		if s.receipts[i].request == id {
			return true, nil
		}
		err = vclock.ErrIDReused
	}
	return false, err
}

// trimReceipts keeps the receipts that subtract, and of the others the latest keep of each node that are not too old.
func (s *state) trimReceipts(now int64, keep int) {
	type node struct {
		id     [16]byte
		stamps []vclock.Stamp
		oldest vclock.Stamp // that stays
	}
	var nodes []node // a key has few
	nodeOf := func(r *receipt) *node {
		for i := range nodes {
			if nodes[i].id == r.dot.Actor.Node {
				return &nodes[i]
			}
		}
		nodes = append(nodes, node{id: r.dot.Actor.Node, stamps: make([]vclock.Stamp, 0, min(len(s.receipts), 2*keep))})
		return &nodes[len(nodes)-1]
	}
	if len(s.receipts) > keep {
		for i := range s.receipts {
			if r := &s.receipts[i]; !s.subtracts(r) {
				n := nodeOf(r)
				n.stamps = append(n.stamps, r.stamp)
			}
		}
		for i := range nodes {
			if n := &nodes[i]; len(n.stamps) > keep {
				slices.Sort(n.stamps)
				n.oldest = n.stamps[len(n.stamps)-keep]
			}
		}
	}
	kept := s.receipts[:0]
	for i := range s.receipts {
		r := &s.receipts[i]
		if s.subtracts(r) || !r.tooOld(now) && (nodes == nil || r.stamp >= nodeOf(r).oldest) {
			kept = append(kept, *r)
		}
	}
	s.receipts = kept
}
