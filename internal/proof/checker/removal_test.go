package checker

import (
	"testing"
	"time"
)

// attempt is an attempt between two seconds.
func attempt(from, to int, a Attempt) Attempt {
	a.Start, a.End = time.Duration(from)*time.Second, time.Duration(to)*time.Second
	return a
}

func TestWhenARemovedNameMayComeBack(t *testing.T) {
	failed, open, acked := attempt(1, 2, Attempt{}), attempt(1, 2, Attempt{Open: true}), attempt(5, 6, Attempt{Acked: true})
	repeated := attempt(5, 6, Attempt{Acked: true, Repeated: true})
	tried := func(tries ...Attempt) Operation { return Operation{Typed: true, Strict: true, Tries: tries} }
	everywhere, sloppy := Operation{Typed: true, Strict: true, Everywhere: true}, Operation{Typed: true, Blind: true, Degraded: true}
	for name, c := range map[string]struct {
		add, removal Operation
		skew         time.Duration
		excused      bool
	}{
		"a stranded attempt":         {add: tried(failed, acked), removal: removal("a")},
		"clocks apart":               {add: tried(failed, acked), removal: removal("a"), skew: 3 * time.Second, excused: true},
		"an open attempt":            {add: tried(open, acked), removal: removal("a"), excused: true},
		"hedged, one acknowledged":   {add: tried(attempt(5, 6, Attempt{}), acked), removal: removal("a"), excused: true},
		"hedged, both acknowledged":  {add: tried(acked, acked), removal: removal("a")},
		"the only attempt was found": {add: tried(failed, repeated), removal: removal("a"), skew: time.Hour},
		"one of two was found":       {add: tried(failed, attempt(3, 4, Attempt{}), repeated), removal: removal("a"), excused: true},
		"an increment": {
			add: Operation{Typed: true, Strict: true, Increment: true, Tries: []Attempt{open, acked}}, removal: removal(""), skew: time.Hour,
		},
		"a sloppy removal":            {add: typed, removal: sloppy, excused: true},
		"of what all primaries hold":  {add: everywhere, removal: sloppy},
		"a field that is overwritten": {add: everywhere, removal: Operation{Typed: true, Blind: true, Overwrite: true, Only: "a"}},
		"by a patch that was degraded": {
			add: everywhere, removal: Operation{Typed: true, Blind: true, Overwrite: true, Only: "a", Degraded: true}, excused: true,
		},
	} {
		h := &History{Options: Options{N: 3, Skew: c.skew}, Operations: []*Operation{put("a", 1, 6, c.add), del(7, 8, c.removal)}}
		h.Final.Keys = map[string]FinalKey{"b/k": {Values: []string{"a"}}}
		if got := h.Judge(); (len(got) == 0) != c.excused {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestADeletedKeyDoesNotComeBackEmpty(t *testing.T) {
	add, deletion := put("a", 1, 2, typed), del(3, 4, removal(""))
	for name, c := range map[string]struct {
		ops     []*Operation
		excused bool
	}{
		"deleted":            {[]*Operation{add, deletion}, false},
		"replaced by a PUT":  {[]*Operation{add, del(3, 4, Operation{Typed: true, Strict: true, Blind: true, Overwrite: true})}, true},
		"changed afterwards": {[]*Operation{add, deletion, del(5, 6, removal("a"))}, true},
	} {
		h := &History{Options: Options{N: 3}, Operations: c.ops}
		h.Final.Keys = map[string]FinalKey{"b/k": {Empty: true}}
		if got := h.Judge(); (len(got) == 0) != c.excused {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Another client has deleted a value with a sloppy quorum. A session that has seen the value gone must not see it again.
func TestASessionRemembersThatAValueWasGone(t *testing.T) {
	for session, excused := range map[int]bool{1: false, 2: true} {
		h := &History{Options: Options{N: 3}, Operations: []*Operation{
			put("a", 1, 2, Operation{Session: 1}), del(3, 4, Operation{Sure: []string{"a"}}), within(1, get(5, 6)), within(session, get(7, 8, "a")),
		}}
		if got := h.Judge(); (len(got) == 0) != excused {
			t.Errorf("session %d: %v", session, got)
		}
	}
}
