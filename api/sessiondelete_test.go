package api

import (
	"context"
	"fmt"
	"testing"
)

// The key has no value, so If-Match fails, in a session as without one.
func TestAConditionalDeleteOfNothingIsRefusedInASession(t *testing.T) {
	for _, session := range []bool{false, true} {
		t.Run(fmt.Sprint("session=", session), func(t *testing.T) {
			w := newWorld(t, Options{})
			w.want(412, "DELETE", fmt.Sprint("/kv/b/k?session=", session), "", "If-Match", `"x"`)
		})
	}
}

// The read before a conditional DELETE finds nothing. Bob's write is acknowledged then. The DELETE must not remove it: it was not checked.
func TestAConditionalDeleteInASessionDeletesOnlyWhatWasChecked(t *testing.T) {
	for name, value := range map[string]string{"If-Match": `"x"`, "If-None-Match": "*", "If-Unmodified-Since": "Mon, 01 Jan 2001 00:00:00 GMT"} {
		for _, session := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ",session=", session), func(t *testing.T) {
				w := newWorld(t, Options{})
				calls := 0
				w.kv.block = func(context.Context) {
					if calls++; calls == 2 { // after the read
						w.put("/kv/b/k?w=3", "bob")
					}
				}
				w.do("DELETE", fmt.Sprint("/kv/b/k?session=", session), "", name, value)
				if calls == 1 { // refused
					w.kv.block = nil
					w.put("/kv/b/k?w=3", "bob")
				}
				w.holds("k", "bob")
			})
		}
	}
}
