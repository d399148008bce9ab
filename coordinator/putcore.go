package coordinator

import (
	"slices"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// state is the progress of one replica in a request.
type state uint8

const (
	pending state = iota
	acked
	failed
)

// destination is where a write is stored: in the node's own copy or, if target is set, in the node's hint for the target.
type destination struct{ node, target ring.NodeID }

// putCore decides when a write is done. It does no I/O: putShell passes it the result of each destination.
//
// A write has one group of slots for each live ring, and is done when every group has its quorums. So a read's quorum overlaps the
// write's, whichever ring the read uses.
//
// A group has one slot for each primary. A primary that is judged down may have a stand-in: a fallback that stores a hint for it.
// The slot is acked when either node holds the write. It counts once, so W slots of a write and R slots of a read always share
// one. A node counts once in each of its groups, whatever it answers and however often.
type putCore struct {
	groups []putGroup // the base ring's first
	one    [1]putGroup
}

type putGroup struct {
	slots []putSlot
	// The group needs the quorums in regional, or plain if there are none.
	plain    [1]quorum.Write
	regional []quorum.Write
	// unfilled are the slots for which no fallback was left.
	unfilled quorum.Slots
}

func (g *putGroup) quorums() []quorum.Write {
	if g.regional != nil {
		return g.regional
	}
	return g.plain[:]
}

// counted returns the slots that count in any quorum. The other slots get the write too, but the client does not wait for them.
func (g *putGroup) counted() (among quorum.Slots) {
	for _, q := range g.quorums() {
		among |= q.Among
	}
	return among
}

// w is the number of acks that the group needs.
func (g *putGroup) w() (w int) {
	for _, q := range g.quorums() {
		w += q.Goal.W
	}
	return min(w, len(g.slots))
}

// uses reports whether a fallback stands in for a primary of the group, or has failed to.
func (g *putGroup) uses(id ring.NodeID) bool {
	return slices.ContainsFunc(g.slots, func(s putSlot) bool {
		return s.standIn.node == id || slices.ContainsFunc(s.replaced, func(p part) bool { return p.node == id })
	})
}

type putSlot struct {
	primary part
	// standIn is the fallback that stands in; its node is zero while there is none.
	standIn part
	// replaced are fallbacks that stood in and failed.
	replaced []part
}

// part is one node's part in a write.
type part struct {
	node    ring.NodeID
	state   state
	fsynced bool
	failure failure
}

// newPutCore waits for the goal among the primaries of each group.
func newPutCore(goal quorum.Goal, groups ...[]ring.NodeID) *putCore {
	c := &putCore{}
	c.groups = c.one[:0]
	for _, primaries := range groups {
		group := putGroup{slots: make([]putSlot, len(primaries))}
		group.plain[0] = quorum.Write{Among: quorum.FirstSlots(len(primaries)), Goal: goal.Among(len(primaries))}
		for i, id := range primaries {
			group.slots[i].primary.node = id
		}
		c.groups = append(c.groups, group)
	}
	return c
}

// addAck records that the destination holds the write. A later failure does not undo the ack. An ack also counts if it arrives
// after a failure.
func (c *putCore) addAck(at destination, fsynced bool) {
	c.each(at, func(p *part) {
		if p.state != acked {
			p.state, p.fsynced = acked, fsynced
		}
	})
}

// addFailure records that a pending destination has failed.
func (c *putCore) addFailure(at destination, f failure) {
	c.each(at, func(p *part) {
		if p.state == pending {
			p.state, p.failure = failed, f
		}
	})
}

// each calls f with the destination's part in each group.
func (c *putCore) each(at destination, f func(*part)) {
	for g := range c.groups {
		for i := range c.groups[g].slots {
			switch s := &c.groups[g].slots[i]; {
			case at.target == (ring.NodeID{}) && s.primary.node == at.node:
				f(&s.primary)
			case at.target != (ring.NodeID{}) && s.primary.node == at.target && s.standIn.node == at.node:
				f(&s.standIn)
			}
		}
	}
}

// setStandIn makes a fallback the stand-in for slot i of group g, whose primary was judged down. If the fallback stands in for the
// same primary in another group, its result there counts here too.
func (c *putCore) setStandIn(g, i int, fallback ring.NodeID) {
	s := &c.groups[g].slots[i]
	p := part{node: fallback}
	if known := c.standIn(destination{fallback, s.primary.node}); known != nil {
		p = *known
	}
	if s.standIn.node != (ring.NodeID{}) {
		s.replaced = append(s.replaced, s.standIn)
	}
	s.standIn = p
}

// standIn finds a stand-in, replaced or not, in any group.
func (c *putCore) standIn(at destination) *part {
	for g := range c.groups {
		for i := range c.groups[g].slots {
			s := &c.groups[g].slots[i]
			if s.primary.node != at.target {
				continue
			}
			if s.standIn.node == at.node {
				return &s.standIn
			}
			for r := range s.replaced {
				if s.replaced[r].node == at.node {
					return &s.replaced[r]
				}
			}
		}
	}
	return nil
}

// wantsStandIn lists the slots of group g whose primary is down and that have no working stand-in. It skips the slots for which no
// fallback was left.
func (c *putCore) wantsStandIn(g int) []int {
	var out []int
	for i := range c.groups[g].slots {
		if c.groups[g].slots[i].wantsStandIn() && !c.groups[g].unfilled.Has(i) {
			out = append(out, i)
		}
	}
	return out
}

func (s *putSlot) wantsStandIn() bool {
	down := s.primary.state == failed && s.primary.failure.word == peer.WordDown
	return down && (s.standIn.node == (ring.NodeID{}) || s.standIn.state == failed)
}

func (s *putSlot) acked() bool { return s.primary.state == acked || s.standIn.state == acked }

func (s *putSlot) fsynced() bool {
	return s.primary.state == acked && s.primary.fsynced || s.standIn.state == acked && s.standIn.fsynced
}

func (s *putSlot) pending() bool {
	return s.primary.state == pending || s.standIn.node != (ring.NodeID{}) && s.standIn.state == pending
}

// tally counts the acks among the given slots. It also returns the best case, in which every pending node acks and fsyncs.
func (g *putGroup) tally(among quorum.Slots) (have, could quorum.Goal) {
	for i := range g.slots {
		if !among.Has(i) {
			continue
		}
		s := &g.slots[i]
		if s.acked() {
			have.W++
		}
		if s.fsynced() {
			have.DW++
		}
		if s.primary.state == acked {
			have.PW++
		}
		if s.acked() || s.pending() {
			could.W++
		}
		if s.fsynced() || s.pending() {
			could.DW++
		}
		if s.primary.state != failed {
			could.PW++
		}
	}
	return have, could
}

// enough reports whether the write is done.
func (c *putCore) enough() bool {
	for g := range c.groups {
		for _, q := range c.groups[g].quorums() {
			if have, _ := c.groups[g].tally(q.Among); !q.Goal.Met(have) {
				return false
			}
		}
	}
	return true
}

// impossible reports whether some quorum is out of reach, even if every pending node acks.
func (c *putCore) impossible() bool {
	for g := range c.groups {
		for _, q := range c.groups[g].quorums() {
			if _, could := c.groups[g].tally(q.Among); !q.Goal.Met(could) {
				return true
			}
		}
	}
	return false
}

// acks finds the group with the fewest acks. It returns these acks, and the number of that group's counted slots.
func (c *putCore) acks() (acks, n int) {
	for g := range c.groups {
		among := c.groups[g].counted()
		if have, _ := c.groups[g].tally(among); g == 0 || have.W < acks {
			acks, n = have.W, among.Len()
		}
	}
	return acks, n
}

// late returns the largest number of primaries in any group that have not acknowledged the write.
func (c *putCore) late() (late int) {
	for g := range c.groups {
		have, _ := c.groups[g].tally(quorum.FirstSlots(len(c.groups[g].slots)))
		late = max(late, lateOf(len(c.groups[g].slots)-have.PW, len(c.groups[g].slots)))
	}
	return late
}

// anyPending reports whether an answer is still to come.
func (c *putCore) anyPending() bool {
	for g := range c.groups {
		for i := range c.groups[g].slots {
			if c.groups[g].slots[i].pending() {
				return true
			}
		}
	}
	return false
}

// shortfall describes a parameter (w, pw or dw) that a write has not met among the n slots of a quorum.
type shortfall struct {
	parameter        string
	required, got, n int
	region           string // of the quorum
}

// missing returns a parameter that the write has not met. It prefers one that is out of reach, in any group.
func (c *putCore) missing() shortfall {
	for _, hopeless := range []bool{true, false} {
		for g := range c.groups {
			for _, q := range c.groups[g].quorums() {
				have, by := c.groups[g].tally(q.Among)
				if !hopeless {
					by = have
				}
				switch goal, n := q.Goal, q.Among.Len(); {
				case by.W < goal.W:
					return shortfall{"w", goal.W, have.W, n, q.Region}
				case by.PW < goal.PW:
					return shortfall{"pw", goal.PW, have.PW, n, q.Region}
				case by.DW < goal.DW:
					return shortfall{"dw", goal.DW, have.DW, n, q.Region}
				}
			}
		}
	}
	acks, n := c.acks()
	return shortfall{"w", c.groups[0].w(), acks, n, ""}
}

// failedParts returns the parts that have failed in counted slots.
func (c *putCore) failedParts() (out []part) {
	for g := range c.groups {
		counted := c.groups[g].counted()
		for i, s := range c.groups[g].slots {
			for _, p := range []part{s.primary, s.standIn} {
				if p.state == failed && counted.Has(i) {
					out = append(out, p)
				}
			}
		}
	}
	return out
}

func (c *putCore) failures() (out []failure) {
	for _, p := range c.failedParts() {
		out = append(out, p.failure)
	}
	return out
}

// refuser returns a counted node that refused the write because of its epoch, or zero if there is none.
func (c *putCore) refuser() ring.NodeID {
	for _, p := range c.failedParts() {
		if p.failure.word == peer.WordEpoch {
			return p.node
		}
	}
	return ring.NodeID{}
}

// outcomes lists the result of each destination once.
func (c *putCore) outcomes(name func(ring.NodeID) string) []peer.ReplicaOutcome {
	var out []peer.ReplicaOutcome
	var listed []destination
	add := func(p part, target ring.NodeID) {
		if len(c.groups) > 1 {
			if slices.Contains(listed, destination{p.node, target}) {
				return
			}
			listed = append(listed, destination{p.node, target})
		}
		out = append(out, p.outcome(name, target == ring.NodeID{}))
	}
	for g := range c.groups {
		for i := range c.groups[g].slots {
			s := &c.groups[g].slots[i]
			add(s.primary, ring.NodeID{})
			for _, p := range s.replaced {
				add(p, s.primary.node)
			}
			if s.standIn.node != (ring.NodeID{}) {
				add(s.standIn, s.primary.node)
			}
		}
	}
	return out
}

func (p part) outcome(name func(ring.NodeID) string, primary bool) peer.ReplicaOutcome {
	o := peer.ReplicaOutcome{Node: p.node, Name: name(p.node), Role: role(primary)}
	switch {
	case p.state == acked && !primary:
		o.Outcome = "hinted"
	case p.state == acked && p.fsynced:
		o.Outcome = "fsynced"
	case p.state == acked:
		o.Outcome = "acked"
	case p.state == failed:
		o.Outcome, o.Detail = p.failure.word, p.failure.detail
	default:
		o.Outcome = peer.WordPending
	}
	return o
}

func role(primary bool) string {
	if primary {
		return "primary"
	}
	return "fallback"
}
