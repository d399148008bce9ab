package epochs

import "testing"

func TestWhichStatesOfAPeerAreAdopted(t *testing.T) {
	quiet, own := First(founded("abcd")), leaving(t)
	weight := Request{Action: ActionUpdate, Node: "b", Weight: 2}
	fork := after(t, after(t, quiet, planner("a", ""), weight), planner("a", ""), Request{Action: ActionLeave, Node: "c"})
	force := Request{Action: ActionRemove, Node: "b,c", Force: true}
	forced := after(t, own, planner("a", "bc"), force)
	for _, c := range []struct {
		name, self string
		peer       State
		want       bool
	}{
		{"the next epoch", "a", after(t, own, planner("a", ""), weight), true},
		{"another layout for a known epoch", "a", fork, false},
		{"a forced removal that keeps the node", "a", forced, true},
		{"a forced removal of the node", "b", forced, false},
		{"a forced removal in place of a known epoch", "a", after(t, after(t, quiet, planner("a", "bc"), force), planner("a", ""), Request{Action: ActionJoin, Node: "e"}), false},
	} {
		if got := own.MayAdopt(c.peer, id(c.self)); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestAdoptEndsWhatThePeerHasEnded(t *testing.T) {
	own := leaving(t)
	peer := after(t, own, planner("a", ""), Request{Action: ActionUpdate, Node: "b", Weight: 2})
	peer.End(2)
	peer.Settled, peer.Table[id("b")] = 2, Progress{3, 2, 2}
	got := own.Adopt(peer, id("a"))
	if _, kept := got.Table[id("d")]; kept || len(got.Layouts) != 2 || got.Layouts[0].Epoch != 2 || got.Settled != 2 || got.Reading() != 2 {
		t.Errorf("%+v", got)
	}
	if _, kept := own.Adopt(peer, id("d")).Table[id("d")]; !kept {
		t.Error("the node that has left forgets its own progress")
	}
	if !own.Equal(leaving(t)) {
		t.Errorf("Adopt has changed its receiver: %+v", own)
	}
}

// The others end an epoch only with the word of each member. A member that does not remember giving it is an older copy.
func TestWhoWasLeftOut(t *testing.T) {
	quiet := First(founded("abcd"))
	left, removed := leaving(t), after(t, quiet, planner("a", "d"), Request{Action: ActionRemove, Node: "d"})
	if quiet.LeftOut(left, id("a")) {
		t.Error("left out while the old epoch is live")
	}
	left.End(2)
	removed.End(2)
	if !quiet.LeftOut(left, id("a")) || !quiet.LeftOut(left, id("d")) || quiet.LeftOut(removed, id("d")) {
		t.Error("a member and a leaver are waited for, a removed node is not")
	}
}
