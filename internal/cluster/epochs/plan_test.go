package epochs

import (
	"errors"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func TestPlans(t *testing.T) {
	quiet, changing := First(founded("abcd")), leaving(t)
	cancelled := after(t, changing, planner("a", ""), Request{Action: ActionCancel})
	removed := after(t, changing, planner("a", "c"), Request{Action: ActionRemove, Node: "c"})
	force := func(names string) Request { return Request{Action: ActionRemove, Node: names, Force: true} }
	for _, c := range []struct {
		s                State
		self, dead       string
		req              Request
		members, refusal string
	}{
		{quiet, "a", "", Request{Action: ActionJoin, Node: "e"}, "a, b, c, d, e", ""},
		{quiet, "a", "", Request{Action: ActionLeave, Node: id("b").String()}, "a, c, d", ""},
		{quiet, "a", "b", Request{Action: ActionLeave, Node: "b"}, "", "b does not answer"},
		{quiet, "a", "", Request{Action: ActionLeave, Node: "x"}, "", "the members are a, b, c, d"},
		{quiet, "a", "b", Request{Action: ActionRemove, Node: "b"}, "a, c, d", ""},
		{quiet, "a", "", Request{Action: ActionRemove, Node: "b"}, "", "b answers"},
		{changing, "a", "d", Request{Action: ActionRemove, Node: "d"}, "a, b, c", ""},
		{changing, "a", "", Request{Action: ActionLeave, Node: "d"}, "", "d is leaving already"},
		{removed, "a", "c", Request{Action: ActionRemove, Node: "c"}, "", "no member is called"},
		{quiet, "a", "b", Request{Action: ActionReplace, Node: "b"}, "", "no new node is called"},
		{quiet, "a", "", Request{Action: ActionReplace, Node: "b"}, "", "nothing to replace"},
		{quiet, "a", "", Request{Action: ActionBucket, Bucket: "wide", N: 5}, "", "n=5 needs as many members"},
		{quiet, "a", "", Request{Action: "rename", Node: "b"}, "", "unknown action"},
		{quiet, "a", "", Request{Action: ActionCancel}, "", "no change is under way"},
		{changing, "a", "", Request{Action: ActionCancel}, "a, b, c, d", ""},
		{changing, "d", "", Request{Action: ActionCancel}, "", "ask one of a, b, c"},
		{cancelled, "a", "", Request{Action: ActionCancel}, "", "takes the change back already"},
		{removed, "a", "c", Request{Action: ActionCancel}, "", "has been removed"},
		{quiet, "a", "bc", force("b,c"), "a, d", ""},
		{changing, "a", "bc", force("b,c"), "a, d", ""}, // the leaving member stays
		{quiet, "a", "b", force("b,c"), "", "c answers"},
		{quiet, "a", "bcd", force("b,c"), "", "d does not answer either"},
		{quiet, "a", "b", force("b,b"), "", "named twice"},
	} {
		l, err := planner(c.self, c.dead).Next(c.req, c.s.Layouts)
		switch {
		case c.refusal != "":
			if !errors.Is(err, ErrRequest) || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: %v, want %q", c.req, err, c.refusal)
			}
		case err != nil || Names(l) != c.members || l.Epoch != c.s.Newest().Epoch+1 || (len(l.Lineages) == 1) != c.req.Force:
			t.Errorf("%s: epoch %d of %s with %d lineages, %v", c.req, l.Epoch, Names(l), len(l.Lineages), err)
		}
	}
}

func TestANewcomerReplacesALostMember(t *testing.T) {
	p, req := planner("a", "b"), Request{Action: ActionReplace, Node: "b"}
	newcomer := &Newcomer{ID: id("new"), Weight: 2}
	p.Newcomer = func(string) (*Newcomer, error) { return newcomer, nil }
	quiet := First(founded("abcd"))
	l := after(t, quiet, p, req).Newest()
	if m, _ := l.Member(newcomer.ID); m.Name != "b" || m.Weight != 2 || !l.IsRemoved(id("b")) {
		t.Errorf("%+v", l)
	}
	if l := after(t, leaving(t), p, req).Newest(); Names(*l) != "a, c" {
		t.Errorf("during another change, the members become %s", Names(*l))
	}
	newcomer.Partitions = 32
	if _, err := p.Next(req, quiet.Layouts); !errors.Is(err, ErrRequest) || !strings.Contains(err.Error(), "--partitions 16") {
		t.Errorf("with other partitions: %v", err)
	}
}

func TestOnlyRemovalsAndCancellationsOverlapAChange(t *testing.T) {
	s, p := leaving(t), planner("a", "c")
	for req, want := range map[Request]error{
		{Action: ActionUpdate, Node: "b", Weight: 2}: ErrUnderWay,
		{Action: ActionJoin, Node: "e"}:              ErrUnderWay,
		{Action: ActionLeave, Node: "b"}:             ErrUnderWay,
		{Action: ActionRemove, Node: "c"}:            nil,
		{Action: ActionCancel}:                       nil,
	} {
		if err := s.MayPropose(*after(t, s, p, req).Newest()); !errors.Is(err, want) {
			t.Errorf("%s: %v", req, err)
		}
	}
	const lost = "bcdefghijklmnopq"
	s = First(founded("a" + lost + "z"))
	for i, name := range strings.Split(lost, "") {
		next := after(t, s, planner("a", lost), Request{Action: ActionRemove, Node: name})
		if err := s.MayPropose(*next.Newest()); errors.Is(err, ErrTooMany) != (i+1 == MaxLive) {
			t.Errorf("with %d live epochs: %v", i+1, err)
		}
		s = next
	}
}

func TestAProposalIsOutdatedWhenItsNodeHasComeOrGone(t *testing.T) {
	s := First(founded("abc"))
	removal := after(t, s, planner("a", "c"), Request{Action: ActionRemove, Node: "c"}).Newest().Encode()
	join := after(t, s, planner("a", ""), Request{Action: ActionJoin, Node: "d"}).Newest().Encode()
	for _, alive := range []bool{true, false} {
		answers := func(ring.NodeID) bool { return alive }
		if Outdated(s.Layouts[0], removal, answers) != alive || Outdated(s.Layouts[0], join, answers) == alive {
			t.Errorf("wrong for a node with alive=%v", alive)
		}
	}
}
