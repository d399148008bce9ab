package kv

import (
	"slices"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/vclock"
)

// seenOf returns the writes of a key that a session has seen, and how many replicas the session's reads hear. s may be nil.
func seenOf(s *session.Session, t Target) ([]session.Name, session.Hears) {
	if s == nil {
		return nil, session.AsAsked
	}
	return s.Of(session.KeyOf(t.Scope())), max(s.Hears, session.One)
}

// learned returns the part of o, the key after the write, that the client learns of. That is the client's own value. It is all of o
// if the answer shows all values, or if another write has replaced the client's value already.
func (w *Write) learned(o vclock.Object) vclock.Object {
	own := slices.DeleteFunc(slices.Clone(o.Siblings), func(s vclock.Sibling) bool { return s.ID != w.id })
	if w.ReturnBody || len(own) == 0 {
		return o
	}
	return vclock.Object{Siblings: own}
}

// listQuorum returns how many of a partition's n primaries a listing must hear to have every key that the session has written or
// seen. The client asked for r. s may be nil.
func listQuorum(s *session.Session, r quorum.Resolved, n int) quorum.Resolved {
	if s == nil {
		return r
	}
	least := 1
	switch s.Hears {
	case session.Majority:
		least = quorum.Count(quorum.Majority, n)
	case session.All:
		least = n
	}
	for _, x := range s.Names {
		least = min(max(least, x.Late+1), n)
	}
	switch {
	case least == n: // the listing may come to use an epoch with more replicas
		return quorum.Resolved{Count: least, Level: quorum.All}
	case least <= r.Count:
		return r
	case r.Level == quorum.Local: // so many primaries of any regions could miss this region's writes
		return quorum.Resolved{Count: least, Level: r.Level}
	}
	return quorum.Resolved{Count: least, Level: least}
}
