package session

import (
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

// Hears is how many replicas each read of a session hears at least, whatever it asks for.
type Hears int

// A session with many names hears more replicas, and needs fewer names for it.
const (
	AsAsked Hears = iota
	One           // which is no hint
	Majority
	All
)

// So many names make a session hear a majority, and so many even then make it hear all.
const (
	manyNames    = 16
	tooManyNames = 32
	// mostNames is how many are left at most. After tooManyNames, only writes that nothing but hints held have a name.
	mostNames = 36
	// mostSet is how many names one answer adds at most. With mostNames, it keeps the header of an answer within what proxies accept.
	mostSet = 5
	// regionalBytes bounds the text of a regional session's names, for the same reason. That is about 64 names, or 40 with stamps.
	regionalBytes = 1350
)

// Session is what a client has seen.
type Session struct {
	Names []Name
	Hears Hears
	// Regional: the cluster has several regions. To hear more replicas would make every read wait for another region, so the
	// session forgets its oldest names instead. Hears is AsAsked then.
	Regional bool
}

// Add adds a name that a client has sent. In two sessions that were joined it may be twice.
func (s *Session) Add(n Name) {
	if i := slices.IndexFunc(s.Names, n.names); i >= 0 {
		s.Names[i].Late = min(s.Names[i].Late, n.Late)
		return
	}
	s.Names = append(s.Names, n)
}

// Of returns the names of a key.
func (s Session) Of(key uint64) (out []Name) {
	for _, n := range s.Names {
		if n.Key == key {
			out = append(out, n)
		}
	}
	return out
}

// Answer is what a client is told of a key.
type Answer struct {
	Key           uint64
	Object        vclock.Object // of a write: nothing but this write
	Late          int           // primaries that are not known to hold just this
	Read          bool          // the object is all that there is of the key
	Degraded      bool          // the object may lack something
	LastWriteWins bool
}

// Change is what an answer changes in a session.
type Change struct {
	Set    []Name
	Forget []Name
	Hears  Hears // of the reads to come, in place of names; 0: the answer has none to replace
}

// After returns what an answer changes.
func (s Session) After(a Answer) (c Change) {
	old := s.Of(a.Key)
	for _, x := range writesOf(a.Object) { // also tombstones and expired values: they have replaced something
		n := Name{Key: a.Key, Actor: actorOf(x.Dot.Actor), Counter: x.Dot.Counter, Late: a.Late}
		if a.LastWriteWins {
			n.Stamp = x.Stamp
		}
		for _, o := range old {
			if o.names(n) {
				n.Late = min(n.Late, o.Late)
			}
		}
		switch {
		case !s.Hears.enough(n):
			c.Set = append(c.Set, n)
		case n.Late > 0:
			c.Hears = s.Hears
		}
	}
	for _, o := range old {
		// What is known and not shown was replaced. What a whole answer does not know is nowhere any more.
		if a.Read && !slices.ContainsFunc(c.Set, o.names) && (!a.Degraded || o.KnownTo(a.Object.Context)) {
			c.Forget = append(c.Forget, o)
		}
	}
	if s.Regional {
		c.forgetOldest(s)
	} else {
		c.bound(s)
	}
	return c
}

// writesOf returns the siblings of an object. A remnant does not name the writes that it has replaced, so the entries of the context
// that have no sibling take its place.
func writesOf(o vclock.Object) (writes []vclock.Sibling) {
	i := slices.IndexFunc(o.Siblings, func(s vclock.Sibling) bool { return s.Dot.Actor == vclock.RemnantActor() })
	if i < 0 {
		return o.Siblings
	}
	for _, d := range o.Context {
		if !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return s.Dot == d }) {
			writes = append(writes, vclock.Sibling{Dot: d, Stamp: o.Siblings[i].Stamp})
		}
	}
	return slices.Concat(writes, o.Siblings[:i], o.Siblings[i+1:])
}

// forgetOldest makes the change leave the session with its latest names, as many as fit into regionalBytes.
func (c *Change) forgetOldest(s Session) {
	c.Set = c.Set[max(0, len(c.Set)-mostSet):]
	names, size := s.With(*c).Names, 0
	for i, n := range slices.Backward(names) {
		name, value := n.Text()
		if size += len(name) + len(value) + len("= "); size > regionalBytes {
			c.Forget = append(c.Forget, names[:i+1]...)
			return
		}
	}
}

// enough reports whether reads that hear so many replicas meet one that holds the write, so that it needs no name.
func (h Hears) enough(n Name) bool {
	return n.Late == 0 || n.Late == 1 && h == Majority || n.Late != OnlyHints && h == All
}

// bound makes the session hear more replicas if the change adds many names, or leaves it with many.
func (c *Change) bound(s Session) {
	for _, step := range []struct {
		names int
		hears Hears
	}{{manyNames, Majority}, {tooManyNames, All}} {
		next := s.With(*c)
		if len(next.Names) < step.names && len(c.Set) <= mostSet {
			continue
		}
		c.Hears = max(next.Hears, step.hears)
		for _, n := range next.Names {
			if c.Hears.enough(n) && !slices.ContainsFunc(c.Forget, n.names) {
				c.Forget = append(c.Forget, n)
			}
		}
		c.Set = slices.DeleteFunc(c.Set, c.Hears.enough)
	}
	c.Set = c.Set[max(0, len(c.Set)-mostSet):]
	if next := s.With(*c); len(next.Names) > mostNames {
		c.Forget = append(c.Forget, next.Names[:len(next.Names)-mostNames]...)
	}
}

// With returns the session after a change.
func (s Session) With(c Change) Session {
	out := Session{Hears: max(s.Hears, c.Hears), Regional: s.Regional}
	for _, n := range s.Names {
		if !slices.ContainsFunc(c.Forget, n.names) && !slices.ContainsFunc(c.Set, n.names) {
			out.Names = append(out.Names, n)
		}
	}
	out.Names = append(out.Names, c.Set...)
	return out
}
