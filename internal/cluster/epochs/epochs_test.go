package epochs

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func id(name string) ring.NodeID { return ring.NodeID{0: name[0], 15: byte(len(name))} }

// founded returns the first layout of a cluster whose members are named by the letters of names.
func founded(names string) ring.Layout {
	l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 16, N: 2}
	for _, name := range strings.Split(names, "") {
		l.Members = append(l.Members, ring.Member{ID: id(name), Name: name, Weight: 1})
	}
	return l
}

// planner plans as the node self, to which the nodes named by the letters of dead do not answer. No newcomer waits.
func planner(self, dead string) Planner {
	return Planner{
		Self: id(self), Name: self, Lineage: [16]byte{7},
		Alive:    func(n ring.NodeID) bool { return !strings.Contains(dead, string(n[:1])) },
		Votes:    func(ring.NodeID) bool { return true },
		Newcomer: func(string) (*Newcomer, error) { return nil, nil },
	}
}

// after returns s with one more epoch, which a request makes.
func after(t *testing.T, s State, p Planner, req Request) State {
	t.Helper()
	l, err := p.Next(req, s.Layouts)
	if err != nil {
		t.Fatalf("%s: %v", req, err)
	}
	s = s.Clone()
	s.Layouts = append(s.Layouts, l)
	return s
}

// leaving returns the State of the members a to d while d leaves.
func leaving(t *testing.T) State {
	t.Helper()
	return after(t, First(founded("abcd")), planner("a", ""), Request{Action: ActionLeave, Node: "d"})
}
