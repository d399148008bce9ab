package epochs

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// joining returns the State of the members a to c while the nodes named by the letters of names join.
func joining(t *testing.T, names string) State {
	t.Helper()
	s := First(founded("abc"))
	next, err := s.Newest().Next(ring.Change{Join: founded(names).Members})
	if err != nil {
		t.Fatal(err)
	}
	s.Layouts = append(s.Layouts, next)
	return s
}

// amid returns the planner of member a while the given nodes wait outside the layout.
func amid(dead string, waiting map[string]Newcomer) Planner {
	p := planner("a", dead)
	p.Newcomer = func(name string) (*Newcomer, error) {
		n, waits := waiting[name]
		if !waits {
			return nil, nil
		}
		n.ID, n.Weight = id(name+"'"), 1
		return &n, nil
	}
	return p
}

func replaceWith(old, with string) Request {
	return Request{Action: ActionReplace, Node: old, With: with}
}

func TestAReplacementOfAnotherName(t *testing.T) {
	quiet := First(founded("abc"))
	cReplaced := func(s State) State { return after(t, s, planner("a", "c"), replaceWith("c", "e")) }
	waiting := map[string]Newcomer{"w": {Partitions: 16}, "l": {WasMember: true}, "r": {Region: "far"}, "p": {Partitions: 32}, "b": {}}
	for _, c := range []struct {
		s                            State
		dead, with, members, refusal string
	}{
		{quiet, "b", "w", "a, c, w", ""},
		{quiet, "b", "b", "a, b, c", ""},
		{quiet, "", "w", "", "nothing to replace"},
		{quiet, "b", "x", "", `no new node is called "x"`},
		{quiet, "b", "c", "", "c is a member already"},
		{quiet, "b", "l", "", "l has been a member"},
		{quiet, "b", "r", "", "--region default"},
		{quiet, "b", "p", "", "--partitions 16"},
		{leaving(t), "b", "w", "a, c", ""}, // w joins after the leave
		{leaving(t), "b", "d", "", "d is leaving"},
		{joining(t, "e"), "b", "e", "a, c, e", ""},
		{joining(t, "e"), "be", "e", "", "e does not answer"},
		{joining(t, "e"), "b", id("e").String(), "", "no new node is called"},
		{cReplaced(joining(t, "e")), "bc", "e", "", "another lost member"},
		{cReplaced(joining(t, "ef")), "bc", "f", "a, e, f", ""},
		{after(t, quiet, amid("b", waiting), replaceWith("b", "w")), "b", "w", "", "removed already"},
	} {
		l, err := amid(c.dead, waiting).Next(replaceWith("b", c.with), c.s.Layouts)
		switch {
		case c.refusal != "":
			if !errors.Is(err, ErrRequest) || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("with %s: %v, want %q", c.with, err, c.refusal)
			}
		case err != nil || Names(l) != c.members || !l.IsRemoved(id("b")) || c.s.MayPropose(l) != nil:
			t.Errorf("with %s: the members are %s, want %s: %v", c.with, Names(l), c.members, err)
		}
	}
}

func TestANodeThatCannotJoinRemovesNoMember(t *testing.T) {
	s, p := leaving(t), amid("b", map[string]Newcomer{"w": {}})
	s.Newest().Strong = []string{"locks"}
	after(t, s, p, replaceWith("b", "w"))
	p.Votes = func(ring.NodeID) bool { return false }
	if _, err := p.Next(replaceWith("b", "w"), s.Layouts); !errors.Is(err, ErrRequest) {
		t.Errorf("a node without fsync: %v", err)
	}
}

func TestOnlyANamesakeInheritsTheZone(t *testing.T) {
	l := founded("abcd")
	for i, m := range l.Members {
		l.Members[i].Zone = "z" + m.Name
	}
	s, p := First(l), amid("b", map[string]Newcomer{"b": {}, "none": {}, "other": {Zone: "za"}, "same": {Zone: "zb"}})
	for with, zone := range map[string]string{"b": "zb", "other": "za", "same": "zb"} {
		if m, _ := after(t, s, p, replaceWith("b", with)).Newest().Member(id(with + "'")); m.Zone != zone {
			t.Errorf("%s is in zone %q, want %s", with, m.Zone, zone)
		}
	}
	if _, err := p.Next(replaceWith("b", "none"), s.Layouts); err == nil || !strings.Contains(err.Error(), "--zone zb") {
		t.Errorf("a node without a zone: %v", err)
	}
	now, _ := ring.New(l, l.N)
	then, _ := ring.New(*after(t, s, p, replaceWith("b", "same")).Newest(), l.N)
	if got, want := then.Owned(id("same'")), now.Owned(id("b")); !slices.Equal(got, want) {
		t.Errorf("the new node owns %v, want %v", got, want)
	}
	for names, want := range map[string]string{"a none": "", "a none other": "other", "other same": "same"} {
		if got := p.SuggestHeir(l.Members[1], strings.Fields(names), s.Layouts); got != want {
			t.Errorf("of %s, the advice names %q, want %q", names, got, want)
		}
	}
}
