package checker

import (
	"testing"
	"time"
)

func span(from, to int) Span {
	return Span{time.Duration(from) * time.Second, time.Duration(to) * time.Second}
}

func loss(at, nodes int, owners map[string]int) Loss {
	return Loss{At: time.Duration(at) * time.Second, Nodes: nodes, Owners: owners}
}

// What was read and not acknowledged may go with a copy that moves. Read while one layout was in force, it is handed on,
// unless a disk was lost after it was written.
func TestWhatWasReadIsHandedOn(t *testing.T) {
	for name, tc := range map[string]struct {
		outcome Outcome
		quiet   []Span
		losses  []Loss
		want    Rule
	}{
		"acknowledged":                         {Acked, nil, nil, Lost},
		"while members changed":                {Unknown, nil, nil, ""},
		"in a quiet time":                      {Unknown, []Span{span(0, 1), span(3, 4)}, nil, Vanished},
		"which began too late":                 {Unknown, []Span{span(4, 9)}, nil, ""},
		"which ended too early":                {Unknown, []Span{span(0, 3)}, nil, ""},
		"in a quiet time, but a disk was lost": {Unknown, []Span{span(0, 9)}, []Loss{loss(1, 1, nil)}, ""},
		"a disk was lost before":               {Unknown, []Span{span(0, 9)}, []Loss{loss(0, 1, nil)}, Vanished},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{
				Options: Options{N: 3, Wiped: true}, Quiet: tc.quiet, Losses: tc.losses,
				Operations: []*Operation{put("a", 1, 2, Operation{Outcome: tc.outcome}), get(3, 4, "a")},
			}
			check(t, h, tc.want)
		})
	}
}

// A quiet time that goes on is one.
func TestAQuietTimeGoesOn(t *testing.T) {
	h := &History{}
	for _, s := range []Span{span(1, 2), span(1, 5), span(7, 8)} {
		h.WasQuiet(s)
	}
	if len(h.Quiet) != 2 || h.Quiet[0] != span(1, 5) {
		t.Errorf("%v", h.Quiet)
	}
}

// What may be gone with lost disks is what nobody else need have had: no more acknowledged it than were lost, of the key's
// owners if only these could.
func TestLostDisks(t *testing.T) {
	acked := func(w int, strict bool) Operation { return Operation{W: w, Strict: strict} }
	b := put("b", 3, 4, Operation{W: 2, Sure: []string{"a"}, Strict: true})
	for name, tc := range map[string]struct {
		ops    []*Operation
		losses []Loss
		final  []string
		want   Rule
	}{
		"on disks that were empty then": {[]*Operation{put("a", 1, 2, acked(2, true))}, []Loss{loss(5, 1, nil), {At: 6 * time.Second, Nodes: 1, Since: 3 * time.Second}}, nil, Lost},
		"more had it":                   {[]*Operation{put("a", 1, 2, acked(2, false))}, []Loss{loss(5, 1, nil)}, nil, Lost},
		"as many had it":                {[]*Operation{put("a", 1, 2, acked(2, false))}, []Loss{loss(5, 2, nil)}, nil, ""},
		"one after the other":           {[]*Operation{put("a", 1, 2, acked(2, false))}, []Loss{loss(5, 1, nil), loss(6, 1, nil)}, nil, ""},
		"of two owners one":             {[]*Operation{put("a", 1, 2, acked(2, true))}, []Loss{loss(5, 3, map[string]int{"b/k": 1})}, nil, Lost},
		"two of two owners":             {[]*Operation{put("a", 1, 2, acked(2, true))}, []Loss{loss(5, 3, map[string]int{"b/k": 2})}, nil, ""},
		"of no owner":                   {[]*Operation{put("a", 1, 2, acked(1, true))}, []Loss{loss(5, 3, map[string]int{"b/k": 0})}, nil, Lost},
		"a sloppy write":                {[]*Operation{put("a", 1, 2, acked(2, false))}, []Loss{loss(5, 3, map[string]int{"b/k": 1})}, nil, ""},
		"before it was written":         {[]*Operation{put("a", 3, 4, acked(1, false))}, []Loss{loss(2, 3, nil)}, nil, Lost},
		"while it was written":          {[]*Operation{put("a", 1, 4, acked(1, false))}, []Loss{loss(2, 3, nil)}, nil, ""},
		"the older is back":             {[]*Operation{put("a", 1, 2, acked(3, true)), b}, []Loss{loss(5, 2, nil)}, []string{"a"}, ""},
		"both are gone":                 {[]*Operation{put("a", 1, 2, acked(3, true)), b}, []Loss{loss(5, 2, nil)}, nil, ""},
		"the older came back":           {[]*Operation{put("a", 1, 2, acked(3, true)), b, del(5, 6, Operation{W: 2, Sure: []string{"b"}})}, []Loss{loss(7, 1, nil)}, []string{"a"}, CameBack},
		"unread before":                 {[]*Operation{put("a", 1, 2, acked(2, true)), get(3, 4)}, []Loss{loss(5, 2, nil)}, nil, Unread},
		"unread after":                  {[]*Operation{put("a", 1, 2, acked(2, true)), get(6, 7)}, []Loss{loss(5, 2, nil)}, nil, ""},
		"written again after the read":  {[]*Operation{put("a", 1, 2, Operation{W: 2, Idempotent: "a"}), within(1, get(3, 4, "a")), within(1, get(6, 7)), put("a", 8, 9, Operation{W: 2, Idempotent: "a", Again: true})}, []Loss{loss(5, 2, nil)}, []string{"a"}, ""},
		"stale before":                  {[]*Operation{put("a", 1, 2, acked(3, true)), b, del(5, 8, with(over("b"), Unknown)), get(6, 7, "a")}, []Loss{loss(9, 2, nil)}, nil, Stale},
		"stale after":                   {[]*Operation{put("a", 1, 2, acked(3, true)), b, get(8, 9, "a")}, []Loss{loss(7, 2, nil)}, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{Options: Options{N: 3, Wiped: true}, Losses: tc.losses, Operations: tc.ops}
			h.Final.Keys = map[string]FinalKey{"b/k": {Values: tc.final}}
			check(t, h, tc.want)
		})
	}
}

// With durability "os", a write may be gone only if power cuts can have taken all copies that acknowledged it.
func TestPowerCuts(t *testing.T) {
	cut := func(node string, synced, at time.Duration) Loss {
		return Loss{At: at * time.Second, Nodes: 1, PowerCut: node, Synced: synced * time.Second}
	}
	replicas := []Replica{{Node: "n1", Primary: true}, {Node: "n2", Primary: true}, {Node: "n3", Primary: true}, {Node: "n4"}}
	acked := Operation{W: 2, Strict: true}
	for name, tc := range map[string]struct {
		write Operation
		cuts  []Loss
		moved bool
		want  Rule
	}{
		"no cut":                    {acked, nil, false, Lost},
		"one of two copies":         {acked, []Loss{cut("n1", 0, 6)}, false, Lost},
		"both copies":               {acked, []Loss{cut("n1", 0, 6), cut("n2", 0, 7)}, false, ""},
		"before the write":          {acked, []Loss{cut("n1", 0, 1), cut("n2", 0, 1)}, false, Lost},
		"one was synced":            {acked, []Loss{cut("n1", 0, 6), cut("n2", 4, 7)}, false, Lost},
		"one node twice":            {acked, []Loss{cut("n1", 0, 6), cut("n1", 6, 7)}, false, Lost},
		"one is no primary":         {acked, []Loss{cut("n1", 0, 6), cut("n4", 0, 7)}, false, Lost},
		"it may have held a hint":   {Operation{W: 2}, []Loss{cut("n1", 0, 6), cut("n4", 0, 7)}, false, ""},
		"a hint may have come late": {Operation{W: 2}, []Loss{cut("n1", 0, 6), cut("n2", 4, 7)}, false, ""},
		"the key may have moved":    {acked, []Loss{cut("n1", 4, 6), cut("n4", 4, 7)}, true, ""},
		"only read, no cut":         {with(acked, Unknown), nil, false, Vanished},
		"only read, then a cut":     {with(acked, Unknown), []Loss{cut("n1", 0, 6)}, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{Options: Options{N: 3, Wiped: tc.moved}, Losses: tc.cuts}
			h.Operations = []*Operation{put("a", 2, 3, tc.write), get(4, 5, "a")}
			h.Final.Keys = map[string]FinalKey{"b/k": {Replicas: replicas}}
			check(t, h, tc.want)
		})
	}
}

// Lost disks excuse the same in an lww bucket.
func TestLostDisksWhereTheLastWriterWins(t *testing.T) {
	for nodes, want := range map[int]Rule{1: Lost, 2: ""} {
		h := &History{Options: Options{N: 3, LWW: []string{"b"}}, Losses: []Loss{loss(5, nodes, nil)}, Operations: []*Operation{put("a", 1, 2, Operation{W: 2})}}
		check(t, h, want)
	}
	for nodes, want := range map[int]Rule{1: CameBack, 2: ""} {
		h := &History{Options: Options{N: 3, LWW: []string{"b"}}, Losses: []Loss{loss(5, nodes, nil)}}
		h.Operations = []*Operation{put("a", 1, 2, Operation{W: 3}), put("b", 3, 4, Operation{W: 2, Sure: []string{"a"}})}
		h.Final.Keys = map[string]FinalKey{"b/k": {Values: []string{"a"}}}
		check(t, h, want)
	}
}

// A bucket with a number of replicas of its own has that many owners of each of its partitions.
func TestSettledWithAnotherNumber(t *testing.T) {
	nodes := []Node{{Name: "a", Digests: map[string]string{"7": "x", "9": "y"}}, {Name: "b", Digests: map[string]string{"7": "x"}}}
	if err := Settled(Final{Nodes: nodes, Numbered: map[string]int{"9": 1}}, 2); err != nil {
		t.Error(err)
	}
	if Settled(Final{Nodes: nodes}, 2) == nil || Settled(Final{Nodes: nodes, Numbered: map[string]int{"9": 2}}, 2) == nil {
		t.Error("a replica too few, and nobody noticed")
	}
}
