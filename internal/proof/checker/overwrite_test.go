package checker

import (
	"testing"
	"time"
)

// overwrite is a strict PUT with replace=true, whose Idempotency-Key is its value.
func overwrite(value string, from, to int, changes ...func(*Operation)) *Operation {
	o := put(value, from, to, Operation{Strict: true, Blind: true, Idempotent: value})
	for _, change := range changes {
		change(o)
	}
	return o
}

func TestOverwrites(t *testing.T) {
	sloppy := func(o *Operation) { o.Strict = false }
	degraded := func(o *Operation) { o.Degraded = true }
	failed := func(o *Operation) { o.Outcome = Unknown }
	again := func(o *Operation) { o.Again = true }
	a, b, c := overwrite("a", 1, 2), overwrite("b", 3, 4), overwrite("c", 7, 8)
	type ops = []*Operation
	type left = []string
	for name, tc := range map[string]struct {
		ops   ops
		final left
		lww   bool
		want  Rule // "": nothing is wrong
	}{
		"replaced":                        {ops{a, b}, left{"b"}, false, ""},
		"not replaced":                    {ops{a, b}, left{"a", "b"}, false, CameBack},
		"a sloppy read may miss":          {ops{a, overwrite("b", 3, 4, sloppy)}, left{"a", "b"}, false, ""},
		"a degraded read may miss":        {ops{a, overwrite("b", 3, 4, degraded)}, left{"a", "b"}, false, ""},
		"the later one is lost":           {ops{a, overwrite("b", 3, 4, sloppy)}, left{"a"}, false, Lost},
		"concurrent, both stay":           {ops{a, overwrite("b", 1, 2)}, left{"a", "b"}, false, ""},
		"concurrent, one stays":           {ops{a, overwrite("b", 1, 2)}, left{"a"}, false, ""},
		"concurrent, none stays":          {ops{a, overwrite("b", 1, 2)}, nil, false, Lost},
		"lost before the next overwrite":  {ops{a, b, get(5, 6), c}, left{"c"}, false, Unread},
		"a failed one comes late":         {ops{overwrite("a", 1, 2, failed), b}, left{"a"}, false, ""},
		"a failed one has left no trace":  {ops{overwrite("a", 1, 2, failed), b}, nil, false, Lost},
		"replaced, and then updated":      {ops{a, b, put("c", 5, 6, over("b"))}, left{"c"}, false, ""},
		"an update of an older value":     {ops{a, b, put("c", 5, 6, over("a"))}, left{"c"}, false, Lost},
		"replaced, and then deleted":      {ops{a, b, del(5, 6, over("b"))}, nil, false, ""},
		"a retry replaces a later write":  {ops{a, put("b", 3, 4, strict), overwrite("a", 5, 6, again)}, left{"a"}, false, Lost},
		"a retry brings its value back":   {ops{a, b, overwrite("a", 5, 6, again)}, left{"a", "b"}, false, CameBack},
		"a sloppy retry may miss":         {ops{a, b, overwrite("a", 5, 6, again, sloppy)}, left{"a"}, false, ""},
		"lww: a fast clock wins":          {ops{a, b}, left{"a"}, true, Stale},
		"lww: it wins over a sloppy read": {ops{a, overwrite("b", 3, 4, sloppy)}, left{"a"}, true, ""},
	} {
		h := &History{Options: Options{Skew: time.Minute}, Operations: tc.ops}
		h.Final.Keys = map[string]FinalKey{"b/k": {Values: tc.final}}
		if tc.lww {
			h.Options.LWW = []string{"b"}
		}
		got := h.Judge()
		if (len(got) == 0) != (tc.want == "") || len(got) > 0 && got[0].Rule != tc.want {
			t.Errorf("%s: %v, want %q", name, got, tc.want)
		}
	}
}

func TestAReplacedAttemptReturnsOnlyWithAWrongClock(t *testing.T) {
	for skew, excused := range map[time.Duration]bool{time.Millisecond: false, time.Second: false, time.Minute: true} {
		resent := overwrite("a", 1, 2, func(o *Operation) { o.Resent = true })
		h := &History{Options: Options{Skew: skew}, Operations: []*Operation{resent, overwrite("b", 5, 6)}}
		h.Final.Keys = map[string]FinalKey{"b/k": {Values: []string{"a", "b"}}}
		if got := h.Judge(); (len(got) == 0) != excused {
			t.Errorf("with a skew of %v: %v", skew, got)
		}
	}
}
