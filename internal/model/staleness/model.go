package staleness

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Member is a node to which readers come.
type Member struct {
	ID   ring.NodeID
	Zone string
	// Ways says how long a replica read of the member takes at each other node, there and back.
	Ways map[ring.NodeID]time.Duration
}

// Reader says to which nodes a client comes that reads what it has written.
type Reader string

// The readers. The empty one is AnyNode.
const (
	AnyNode  Reader = "any"
	SameZone Reader = "zone" // as the coordinator of the write
	SameNode Reader = "node"
)

// otherZone is by how much a node of another zone must be faster to be asked first (see the coordinator's choice of the nearest).
const otherZone = 10 * time.Millisecond

// Model lets every member read every sampled write.
type Model struct {
	members []Member
	index   map[ring.NodeID]int
	writes  []Write
}

// NewModel returns a model of the members and the writes, which must not be changed afterwards.
func NewModel(members []Member, writes []Write) *Model {
	m := &Model{members: members, index: make(map[ring.NodeID]int, len(members)), writes: writes}
	for i := range members {
		m.index[members[i].ID] = i
	}
	return m
}

// way is how long a message and its answer take when a asks b; the time of a node that is not known is 0.
func (m *Model) way(a, b ring.NodeID) time.Duration {
	if a == b {
		return 0
	}
	if i, known := m.index[a]; known && m.members[i].Ways[b] > 0 {
		return m.members[i].Ways[b]
	}
	if i, known := m.index[b]; known {
		return m.members[i].Ways[a]
	}
	return 0
}

// distance is how long a message takes between two nodes where nothing holds it up: half of the way there and back, as the node finds
// it whose calls are faster. What the other one's calls take longer, they wait at a slow replica, or on the way to it.
func (m *Model) distance(a, b ring.NodeID) time.Duration { return min(m.way(a, b), m.way(b, a)) / 2 }

// Curve is how the probability that a read misses a write falls with the time since the write was answered.
type Curve []time.Duration // for each sampled write and reader, from when on the reader sees the write; sorted

// Curve returns the curve for reads of r replicas and writes that wait for w. It is empty if no sample tells.
func (m *Model) Curve(r, w int, from Reader) Curve {
	var out Curve
	for i := range m.writes {
		x := &m.writes[i]
		if w > len(x.Replicas) {
			continue
		}
		answered := x.answered(w)
		for j := range m.members {
			if seen, reads := m.seen(x, &m.members[j], r, from); reads {
				out = append(out, seen-answered)
			}
		}
	}
	slices.Sort(out)
	return out
}

// CurveAt returns the curve for reads at one member, and for the writes as they were made.
func (m *Model) CurveAt(reader ring.NodeID, r int) Curve {
	at, known := m.index[reader]
	if !known {
		return nil
	}
	var out Curve
	for i := range m.writes {
		x := &m.writes[i]
		if seen, reads := m.seen(x, &m.members[at], r, AnyNode); reads && x.W <= len(x.Replicas) {
			out = append(out, seen-x.answered(x.W))
		}
	}
	slices.Sort(out)
	return out
}

// seen returns from when on, after the write was sent, a client that starts at its coordinator and reads at a member sees it. Clients and
// answers travel the distance between the nodes; only requests between nodes are held up besides.
func (m *Model) seen(x *Write, at *Member, r int, from Reader) (when time.Duration, reads bool) {
	if from == SameNode && at.ID != x.Coordinator || from == SameZone && at.Zone != m.zone(x.Coordinator) {
		return 0, false
	}
	type copied struct{ rank, seen time.Duration }
	var room [ring.MaxN]copied
	copies := room[:0]
	for _, p := range x.Replicas {
		if p.Down && p.Node == at.ID {
			return 0, false // nobody reads there
		}
		if p.Down {
			continue
		}
		there := m.way(at.ID, p.Node)
		c := copied{rank: there, seen: p.Acked - m.distance(x.Coordinator, p.Node) - (there - m.distance(at.ID, p.Node))}
		switch {
		case p.Node == at.ID:
			c.rank = -1
		case at.Zone != "" && m.zone(p.Node) != at.Zone:
			c.rank += otherZone
		}
		copies = append(copies, c)
	}
	if len(copies) == 0 {
		return 0, false
	}
	slices.SortStableFunc(copies, func(a, b copied) int { return int(a.rank - b.rank) })
	when = copies[0].seen
	for _, c := range copies[:min(r, len(copies))] {
		when = min(when, c.seen)
	}
	return when - m.distance(x.Coordinator, at.ID), true
}

func (m *Model) zone(id ring.NodeID) string {
	if i, known := m.index[id]; known {
		return m.members[i].Zone
	}
	return ""
}

// Stale is the probability that a read misses the write when t has passed since the write was answered.
func (c Curve) Stale(t time.Duration) float64 {
	if len(c) == 0 {
		return 0
	}
	i, _ := slices.BinarySearch(c, t+1)
	return float64(len(c)-i) / float64(len(c))
}

// Fresh is after how long that share of the reads sees the write.
func (c Curve) Fresh(share float64) time.Duration {
	if len(c) == 0 {
		return 0
	}
	return max(c[min(int(share*float64(len(c))), len(c)-1)], 0)
}
