package epochs

import (
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func ringOf(t *testing.T, l ring.Layout) *ring.Ring {
	t.Helper()
	r, err := ring.New(l, l.N)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// joined returns s with an epoch in which new nodes have joined.
func joined(t *testing.T, s State, p Planner, nodes ...ring.Member) State {
	t.Helper()
	for i := range nodes {
		nodes[i].ID, nodes[i].Weight = id(nodes[i].Name), 1
	}
	l, err := p.Admit(s.Layouts, ring.Change{Join: nodes})
	if err != nil {
		t.Fatal(err)
	}
	s = s.Clone()
	s.Layouts = append(s.Layouts, l)
	return s
}

// crowded plans while a lacks room.
func crowded(dead string) Planner {
	p := planner("a", dead)
	p.Full = []ring.NodeID{id("a")}
	return p
}

func TestOldMembersGainNothingInARelief(t *testing.T) {
	l := founded("abcde")
	l.Partitions, l.N = 256, 3
	remove := func(s State, names string) State {
		return after(t, s, planner("a", names), Request{Action: ActionRemove, Node: names})
	}
	p, x, y := crowded(""), ring.Member{Name: "x"}, ring.Member{Name: "y"}
	replace := Request{Action: ActionReplace, Node: "e", With: "x"}
	stuck := remove(First(l), "e")
	for name, s := range map[string]State{
		"a removal":                 joined(t, stuck, p, x),
		"a leave":                   joined(t, after(t, First(l), p, Request{Action: ActionLeave, Node: "e"}), p, x),
		"a join":                    joined(t, joined(t, First(l), p, x), p, y),
		"a joining node replaces":   after(t, joined(t, First(l), p, x), planner("a", "e"), replace),
		"two new nodes":             joined(t, stuck, p, x, y),
		"two lost, and two in turn": joined(t, joined(t, remove(First(l), "d,e"), p, x), p, y),
		"the first new one is lost": joined(t, remove(joined(t, stuck, p, x), "x"), p, y),
		"one of two new is lost":    remove(joined(t, stuck, p, x, y), "x"),
	} {
		for _, m := range l.Members {
			if gains := ring.Gained(ringOf(t, l), ringOf(t, *s.Newest()), m.ID); len(gains) > 0 {
				t.Errorf("%s: %s gains %d partitions", name, m.Name, len(gains))
			}
		}
	}
}

func TestAReliefKeepsTheOperatorsChange(t *testing.T) {
	p, l := crowded(""), founded("abcde")
	l.Partitions = 256
	regional := founded("abcde")
	regional.Partitions, regional.Regions = 256, []string{"west"}
	for i, region := range []string{"east", "east", "west", "west", "west"} {
		regional.Members[i].Region = region
	}
	for req, l := range map[Request]ring.Layout{
		{Action: ActionUpdate, Node: "a", Weight: 2}: l,
		{Action: ActionBucket, Bucket: "b", N: 4}:    l,
		{Action: ActionAddRegion, Region: "east"}:    regional,
	} {
		stuck := after(t, First(l), p, req)
		next := joined(t, stuck, p, ring.Member{Name: "x", Region: l.Members[0].Region}).Newest()
		gains := func(then *ring.Layout) int { return len(ring.Gained(ringOf(t, l), ringOf(t, *then), id("a"))) }
		if gains(next) == 0 || gains(next) >= gains(stuck.Newest()) {
			t.Errorf("%s: a gains %d partitions, and %d without the new node", req, gains(next), gains(stuck.Newest()))
		}
	}
}

func TestWhenAJoinMayOverlap(t *testing.T) {
	x, s := ring.Member{ID: id("x"), Name: "x"}, leaving(t)
	many := s
	for _, name := range "klmnop" {
		many = joined(t, many, crowded(""), ring.Member{Name: string(name)})
	}
	if !crowded("").Relieves(s.Layouts, x) || !crowded("").Relieves(many.Layouts[:maxLiveForRelief-1], x) {
		t.Error("no relief")
	}
	for name, relieves := range map[string]bool{
		"nobody is full":   planner("a", "").Relieves(s.Layouts, x),
		"a member is down": crowded("b").Relieves(s.Layouts, x),
		"another region":   crowded("").Relieves(s.Layouts, ring.Member{ID: x.ID, Region: "far"}),
		"many live epochs": crowded("").Relieves(many.Layouts, x),
		"no new node":      crowded("").IsRelief(s.Layouts, *s.Newest()),
	} {
		if relieves {
			t.Errorf("%s: the change overlaps", name)
		}
	}
}

func TestWhichCopiesAreAbandoned(t *testing.T) {
	abandoned := func(s State) (n int) {
		var rings []*ring.Ring
		for _, l := range s.Layouts {
			rings = append(rings, ringOf(t, l))
		}
		e, _ := ring.NewEpochs(rings, 1, s.Newest().Removed)
		for p := range e.Partitions() {
			if e.Abandoned(p, id("a")) {
				n++
			}
		}
		return n
	}
	s := leaving(t)
	relieved := joined(t, s, crowded(""), ring.Member{Name: "x"})
	if want := len(ring.Gained(ringOf(t, s.Layouts[0]), ringOf(t, s.Layouts[1]), id("a"))); want == 0 || abandoned(relieved) != want {
		t.Errorf("%d copies, want %d", abandoned(relieved), want)
	}
	for name, s := range map[string]State{
		"no join":          after(t, s, planner("a", ""), Request{Action: ActionCancel}),
		"a source is lost": after(t, relieved, planner("a", "d"), Request{Action: ActionRemove, Node: "d"}),
	} {
		if n := abandoned(s); n > 0 {
			t.Errorf("%s: %d copies", name, n)
		}
	}
}
