package crdt

import (
	"slices"
	"sync"

	"github.com/dunlindb/dunlin/vclock"
)

// remembered is how many receipts a Memory holds: about 30 MB when it is full.
const remembered = 250_000

// Memory holds the receipts of the latest writes that one node has applied, of all keys. A hot key drops its receipts within
// moments; with the Memory, a node still recognises a retry of its own write, and a second attempt that another node has applied.
// The zero value is ready. Safe for concurrent use.
type Memory struct {
	mu       sync.Mutex
	receipts []receipt // a ring
	next     int       // the oldest, once the ring is full
	places   map[requestID]int32
}

// Remember notes that Apply has made o of w. Call it only after the store has accepted o: a store that refuses a write gives its dot
// to the next one, which would then pass for an attempt of w.
func (m *Memory) Remember(w Write, o vclock.Object) {
	if w.ID.Client {
		m.add(receiptOf(w, &o.Siblings[0]))
	}
}

func (m *Memory) add(r receipt) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.places == nil {
		m.places = map[requestID]int32{}
	}
	if len(m.receipts) < remembered {
		m.places[r.request] = int32(len(m.receipts))
		m.receipts = append(m.receipts, r)
		return
	}
	if old := m.receipts[m.next].request; m.places[old] == int32(m.next) {
		delete(m.places, old)
	}
	m.receipts[m.next], m.places[r.request] = r, int32(m.next)
	m.next = (m.next + 1) % remembered
}

// recall puts remembered receipts back into s: that of the request, and those of requests that s has other receipts for.
// It leaves out writes that s has not seen: they were lost, or belong to another key.
func (m *Memory) recall(s *state, request requestID) {
	var found []receipt
	look := func(has *receipt) {
		if i, ok := m.places[has.request]; ok && m.receipts[i].dot != has.dot && s.saw(m.receipts[i].dot) {
			found = append(found, m.receipts[i])
		}
	}
	m.mu.Lock()
	look(&receipt{request: request})
	for i := range s.receipts {
		look(&s.receipts[i])
	}
	m.mu.Unlock()
	slices.SortFunc(found, func(a, b receipt) int { return compareReceipts(&a, &b) })
	s.addReceipts(slices.Compact(found))
}
