package changelog

import (
	"container/heap"
	"slices"
)

const (
	// maxExpiries and maxExpiryBytes bound the keys whose expiry the logs wait for. The latest expiries give way.
	maxExpiries    = 1 << 18
	maxExpiryBytes = 32 << 20
	// expiryMargin is how many milliseconds after an expiry its entry comes. The clock of the node that reads the key may be behind.
	expiryMargin = 1000
)

// expiring is a key with siblings that will expire.
type expiring struct {
	name  name
	slice int
	due   []int64 // when entries are due, ascending; never empty
	at    [2]int  // its places in the two heaps
}

// expiries has the keys that need an entry at a later time.
type expiries struct {
	of      map[name]*expiring
	soonest expiryHeap
	latest  expiryHeap
	bytes   int // of the keys
}

// set replaces the expiries of a key by those of its new siblings. It reports whether the key is now the next one that is due.
func (x *expiries) set(ch *change, now int64) (next bool) {
	var due []int64
	for i := range ch.Siblings {
		if s := &ch.Siblings[i]; !s.Deleted && s.Expiry != 0 && s.Expiry+expiryMargin > now {
			due = append(due, s.Expiry+expiryMargin)
		}
	}
	var before int64
	if x.soonest.Len() > 0 {
		before = x.soonest.keys[0].due[0]
	}
	if old := x.of[ch.name]; old != nil {
		x.remove(old)
	}
	if len(due) == 0 {
		return false
	}
	slices.Sort(due)
	x.add(&expiring{name: ch.name.owned(), slice: ch.Slice, due: due})
	for len(x.of) > maxExpiries || x.bytes > maxExpiryBytes {
		x.remove(x.latest.keys[0])
	}
	return before == 0 || due[0] < before
}

func (x *expiries) add(e *expiring) {
	if x.of == nil {
		x.of, x.latest.side = map[name]*expiring{}, 1
	}
	x.of[e.name] = e
	x.bytes += len(e.name.key)
	heap.Push(&x.soonest, e)
	heap.Push(&x.latest, e)
}

func (x *expiries) remove(e *expiring) {
	delete(x.of, e.name)
	x.bytes -= len(e.name.key)
	heap.Remove(&x.soonest, e.at[0])
	heap.Remove(&x.latest, e.at[1])
}

// take removes the next key that is due, and keeps its later expiries. It returns nil if none is due.
func (x *expiries) take(now int64) *expiring {
	if x.soonest.Len() == 0 || x.soonest.keys[0].due[0] > now {
		return nil
	}
	e := x.soonest.keys[0]
	x.remove(e)
	if later, _ := slices.BinarySearch(e.due, now+1); later < len(e.due) {
		x.add(&expiring{name: e.name, slice: e.slice, due: e.due[later:]})
	}
	return e
}

// putBack undoes take after a failed commit. It keeps the expiries that the key has got meanwhile.
func (x *expiries) putBack(e *expiring) {
	e.due = []int64{e.due[0]}
	if other := x.of[e.name]; other != nil {
		x.remove(other)
		e.due = append(e.due, other.due...)
		slices.Sort(e.due)
	}
	x.add(e)
}

// expiryHeap has the soonest expiry first on side 0, and the latest on side 1.
type expiryHeap struct {
	keys []*expiring
	side int
}

func (h *expiryHeap) Len() int { return len(h.keys) }

func (h *expiryHeap) Less(i, j int) bool {
	if h.side == 1 {
		i, j = j, i
	}
	return h.keys[i].due[0] < h.keys[j].due[0]
}

func (h *expiryHeap) Swap(i, j int) {
	h.keys[i], h.keys[j] = h.keys[j], h.keys[i]
	h.keys[i].at[h.side], h.keys[j].at[h.side] = i, j
}

func (h *expiryHeap) Push(v any) {
	e := v.(*expiring)
	e.at[h.side], h.keys = len(h.keys), append(h.keys, e)
}

func (h *expiryHeap) Pop() any {
	last := len(h.keys) - 1
	e := h.keys[last]
	h.keys[last], h.keys = nil, h.keys[:last]
	return e
}

// expire appends entries for some keys that have expired, and reports whether there may be more.
func (s *Set) expire() (more bool, err error) {
	var due []*expiring
	var size budget
	s.mu.Lock()
	for s.expiries.soonest.Len() > 0 && !size.spent() {
		e := s.expiries.take(s.now())
		if e == nil {
			break
		}
		if s.of(e.name.log.bucket) == e.name.log {
			due = append(due, e)
			size.add(len(e.name.key))
		}
	}
	s.mu.Unlock()
	if len(due) == 0 {
		return false, nil
	}
	err = s.deps.Update(func(_ Writer, c *Commit) error {
		for _, e := range due {
			s.again(c, e.name.log, e.slice, e.name.key)
		}
		return nil
	})
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, e := range due {
			s.expiries.putBack(e)
		}
	}
	return size.spent(), err
}
