// Package recall is what a running node remembers of clients' requests, beyond what their keys store. A busy key forgets a request within
// moments, and no key shows an attempt that its coordinator alone has stored.
//
// The memory is bounded, and ends with the process. The package has no clock, does no I/O and starts no goroutine.
package recall

import (
	"hash/crc32"
	"slices"
	"sync"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// generation is how many requests a table holds at least. It holds at most twice as many, in about 7 MB.
const generation = 100_000

// table maps the latest requests to a value each.
type table[V any] struct{ young, old map[[16]byte]V }

func (t *table[V]) get(id vclock.WriteID) (v V, found bool) {
	if v, found = t.young[id.Short()]; !found {
		v, found = t.old[id.Short()]
	}
	return v, found
}

func (t *table[V]) set(id vclock.WriteID, v V) {
	if t.young == nil || len(t.young) == generation {
		t.young, t.old = make(map[[16]byte]V, len(t.young)), t.young
	}
	t.young[id.Short()] = v
}

// Attempts remembers which coordinator has begun each request. The zero value is ready. Safe for concurrent use.
type Attempts struct {
	mu    sync.Mutex
	table table[attempt]
}

type attempt struct {
	coordinator uint32 // a checksum of its id
	several     bool
}

// Add records that a coordinator begins a request. It reports whether another coordinator has begun that request, too.
func (a *Attempts) Add(id vclock.WriteID, coordinator ring.NodeID) (several bool) {
	next := attempt{coordinator: crc32.ChecksumIEEE(coordinator[:])}
	a.mu.Lock()
	defer a.mu.Unlock()
	last, found := a.table.get(id)
	next.several = found && last != next
	a.table.set(id, next)
	return next.several
}

// Replaced remembers the replaced requests for which their keys have no room. The zero value is ready. Safe for concurrent use.
type Replaced struct {
	mu    sync.Mutex
	table table[int64] // as vclock.Retired.At
}

// Keep records the requests that a key forgets when it changes from before to after. The key has room for so many notes.
func (r *Replaced) Keep(before, after vclock.Object, notes int) {
	if len(after.Retired) < notes {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := after.Retired
	for i := range before.Retired {
		note := &before.Retired[i]
		if len(rest) > 0 && rest[0].ID == note.ID { // as for all notes but one or two
			rest = rest[1:]
			continue
		}
		for len(rest) > 0 && rest[0].ID.Compare(note.ID) < 0 {
			rest = rest[1:]
		}
		if len(rest) == 0 || rest[0].ID != note.ID {
			r.table.set(note.ID, note.At)
		}
	}
	for _, s := range before.Siblings { // a replica that catches up may never get the note
		stands := slices.ContainsFunc(after.Siblings, func(t vclock.Sibling) bool { return t.ID == s.ID })
		if s.ID.Client && !stands && !slices.ContainsFunc(after.Retired, func(n vclock.Retired) bool { return n.ID == s.ID }) {
			r.table.set(s.ID, s.Stamp.Millis())
		}
	}
}

// Since reports whether the request's value was replaced at the given Unix milliseconds, or later.
func (r *Replaced) Since(id vclock.WriteID, since int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, found := r.table.get(id)
	return found && at >= since
}
