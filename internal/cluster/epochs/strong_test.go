package epochs

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// strongState is a cluster of the members a to e in which the bucket "s" is strong, and has n replicas.
func strongState(t *testing.T, n int) State {
	t.Helper()
	l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 64, N: 3}
	for _, name := range strings.Split("abcde", "") {
		l.Members = append(l.Members, ring.Member{ID: id(name), Name: name, Weight: 1})
	}
	return First(*after(t, First(l), planner("a", ""), Request{Action: ActionBucket, Bucket: "s", N: n, Strong: true}).Newest())
}

func TestNodesThatCannotVoteAreRefused(t *testing.T) {
	s := strongState(t, 3)
	p := planner("a", "e")
	p.Votes = func(n ring.NodeID) bool { return n != id("c") && n != id("x") }
	p.Newcomer = func(string) (*Newcomer, error) { return &Newcomer{ID: id("x"), Weight: 1}, nil }
	for want, req := range map[string]Request{
		"start c first": {Action: ActionBucket, Bucket: "other", Strong: true},
		"e must run":    {Action: ActionReplace, Node: "e"},
	} {
		if _, err := p.Next(req, s.Layouts); !errors.Is(err, ErrRequest) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", req, err)
		}
	}
}

func TestBecomingStrongCannotBeCancelled(t *testing.T) {
	p := planner("a", "")
	s := after(t, strongState(t, 3), p, Request{Action: ActionBucket, Bucket: "other", Strong: true})
	if _, err := p.Next(Request{Action: ActionCancel}, s.Layouts); err == nil || !strings.Contains(err.Error(), "cannot be taken back") {
		t.Error(err)
	}
}

// d and e are cut off, and go on acknowledging the keys of which they are a majority, while the others remove them one by one.
func TestRemovingAMajorityOfAStrongKey(t *testing.T) {
	for n, want := range map[int][2][]string{1: {{"s"}, {"s"}}, 3: {nil, {"s"}}, 5: {nil, nil}} {
		s := strongState(t, n)
		for i, name := range []string{"d", "e"} {
			next := after(t, s, planner("a", "de"), Request{Action: ActionRemove, Node: name})
			got, err := StrongAtRisk(s.Layouts, *next.Newest())
			if refused := KeepsStrong(s.Layouts, *next.Newest()) != nil; err != nil || !slices.Equal(got, want[i]) || refused != (want[i] != nil) {
				t.Errorf("n=%d, removing %s: %q, refused %t (%v)", n, name, got, refused, err)
			}
			s = next
		}
	}
}
