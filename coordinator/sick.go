package coordinator

import (
	"context"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// This file takes requests around the nodes whose disks are sick (peer.Detector.Sick). Such a node is still sent every write, and its
// acknowledgement counts. So a write that needs the node waits for it, and is not refused.

// stepsAside reports whether this node's disk is sick, and another primary can coordinate the write.
func (s *putShell) stepsAside() bool {
	peers, e := s.c.peers, s.op.epochs
	if !peers.Sick(s.c.deps.Self) {
		return false
	}
	primaries := s.c.originOf(e, s.req.asker).Coordinators(e.Base(), s.key.Partition, s.req.W)
	return slices.ContainsFunc(primaries, func(id ring.NodeID) bool { return peers.Up(e, id) && !peers.Sick(id) })
}

// steppedAside is the error of a write that this node leaves to another primary.
func steppedAside() error {
	return &attemptError{failure{word: peer.WordSick, detail: "its disk is stalled or failing", certain: true}}
}

// standInForSick gives sick primaries stand-ins, as far as a quorum of group g needs their slots. Other quorums get no hint, because
// reads that do not ask for the hint could miss the write.
func (s *putShell) standInForSick(g int) {
	group := &s.core.groups[g]
	for _, q := range group.quorums() {
		sick, others := group.dependingOn(s.c.peers.Sick, q.Among)
		for _, i := range sick[:min(len(sick), max(q.Goal.W-others, q.Goal.DW-others, 0))] {
			if id, ok := s.nextStandIn(g, group.slots[i].primary.node); ok && !s.c.peers.Sick(id) {
				s.core.setStandIn(g, i, id)
			}
		}
	}
}

// dependingOn lists the slots that only a sick primary could still acknowledge. It also counts the other slots that have not failed.
func (g *putGroup) dependingOn(isSick func(ring.NodeID) bool, among quorum.Slots) (sick []int, others int) {
	for i := range g.slots {
		switch slot := &g.slots[i]; {
		case !among.Has(i):
		case slot.acked() || !slot.standIn.node.IsZero() && slot.standIn.state == pending:
			others++
		case isSick(slot.primary.node):
			sick = append(sick, i)
		case slot.primary.state == pending:
			others++
		}
	}
	return sick, others
}

// readSickDisk reads this node's own copy as candidate i. Only a sick node is not its own first candidate. The read may hang, so the
// request does not wait for it.
func (s *getShell) readSickDisk(ctx context.Context, i int) {
	s.c.metrics.reads[peer.AtSelf].Inc()
	s.c.work.Go(func() {
		got, err := s.c.localCopy(s.ring, s.key)
		a := answerOf(got)
		a.history = s.c.recall(s.request, s.c.deps.Self)
		s.deliverLater(ctx, getAnswer{replica: i, answer: a, err: err})
	})
}
