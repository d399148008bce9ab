package kv

import (
	"errors"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
)

// The key has no value, so If-Match fails, in a session as without one.
func TestAConditionalDeleteOfNothingIsRefusedInASession(t *testing.T) {
	for _, s := range []*session.Session{nil, {}} {
		_, err := newWorld(t).try("", deleting, in(s), only(Conditions{Match: &Versions{List: []string{"x"}}}))
		if _, ok := errors.AsType[*ConditionError](err); !ok {
			t.Errorf("session %v: %v", s, err)
		}
	}
}

// The read before a conditional DELETE finds nothing. Bob's write is acknowledged then. The DELETE must not remove it: it was not checked.
func TestAConditionalDeleteInASessionDeletesOnlyWhatWasChecked(t *testing.T) {
	for _, c := range []Conditions{{NoneMatch: &Versions{Any: true}}, {UnmodifiedSince: time.Unix(1e9, 0)}} {
		for _, s := range []*session.Session{nil, {}} {
			w := newWorld(t)
			w.beforeCall(2, func() { w.put("bob") }) // after the read
			w.put("", deleting, in(s), only(c))
			w.holds("bob")
		}
	}
}
