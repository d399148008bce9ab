package node

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/internal/transport"
	"github.com/dunlindb/dunlin/ring"
)

// enterLostRounds has a node with a damaged journal enter the reap rounds of the others. In an earlier round it would take a deleted value from a
// message that was held up.
func (n *Node) enterLostRounds(ctx context.Context) error {
	e := n.cluster.Epochs()
	if !n.store.MayHaveLostRounds() || n.verified.outOfService() != nil || e == nil {
		return nil
	}
	all := make([]int, e.Q())
	for p := range all {
		all[p] = p
	}
	ask := n.roundsOf
	if !isMember(e.Newest(), n.self()) {
		ask = n.roundsOfLeaver
	}
	rounds, err := ask(ctx, e, all)
	if err != nil {
		return err
	}
	if err := n.reaper.CatchUpAll(ctx, rounds); err != nil {
		return err
	}
	return n.store.FoundRounds()
}

// catchUp has this node enter a reap round that others are in. An older copy must not: its old objects would count as present
// ones. Nor must a directory that may be one, nor a node that has left.
func (n *Node) catchUp(ctx context.Context, p int, round uint64) error {
	if err := n.verified.mayBeOlder(); err != nil {
		return err
	}
	e := n.cluster.Epochs()
	if e == nil {
		return errors.New("this node is no member of the cluster")
	}
	if !isMember(e.Newest(), n.self()) {
		slice := p % e.Q()
		rounds, err := n.roundsOfLeaver(ctx, e, []int{slice})
		if err != nil {
			return err
		}
		round = min(round, rounds[slice])
	}
	return n.reaper.CatchUp(ctx, p, round)
}

// unlessOlder keeps an older copy, or what may be one, from exchanging keys, and out of reap rounds. It does not tell its own either: who begins in too
// early a round takes old objects.
func (n *Node) unlessOlder(h transport.Handler) transport.Handler {
	return func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
		if err := n.verified.mayBeOlder(); err != nil {
			return nil, err
		}
		return h(ctx, from, body)
	}
}

// unlessRefusing keeps exchanges from bringing objects while this node takes no write.
func (n *Node) unlessRefusing(h antientropy.Handler) antientropy.Handler {
	return func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
		if err := n.verified.refusal(); err != nil {
			return nil, err
		}
		return h(ctx, from, body)
	}
}
