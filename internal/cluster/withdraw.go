package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointWithdraw says that the sender wants to become a member no more. The answer says whether it has become one all the same, or may
// become one: the next change takes up what was accepted.
const EndpointWithdraw = "layout.withdraw"

// Withdraw has this node, which is no member, ask for that no more, and reports whether it may become one all the same. Then the others may
// count on it, and it goes on asking until it is a member.
func (c *Cluster) Withdraw(ctx context.Context) (member bool) {
	answer := make(chan bool, 1)
	select {
	case c.withdrawals <- withdrawal{ctx, answer}:
		return <-answer
	case <-ctx.Done():
		return false
	}
}

// withdrawal is what Withdraw asks of the joiner: of two requests to one member, the later one must arrive later.
type withdrawal struct {
	ctx    context.Context
	answer chan<- bool
}

// withdraw tells those that this node has asked, and then the other members, who may have voted on it. One that does not answer, or has an
// older program, forgets a node that is gone.
func (c *Cluster) withdraw(ctx context.Context, asked map[ring.NodeID]bool) (member bool) {
	ids := slices.Collect(maps.Keys(asked))
	c.mu.Lock()
	if c.heardLayout != nil {
		for _, m := range c.heardLayout.Members {
			if p := c.peers[m.ID]; !asked[m.ID] && p != nil && p.alive {
				ids = append(ids, m.ID)
			}
		}
	}
	c.mu.Unlock()
	for _, id := range ids {
		ctx, cancel := context.WithTimeout(ctx, decideTimeout)
		b, err := c.peersRPC.Call(ctx, id, EndpointWithdraw, nil)
		cancel()
		if err == nil {
			err = wire.Unmarshal(b, joinVersion, &member)
		}
		if err != nil {
			c.log.Info("a member may still wait for this node", "op", "join", "peer", id, "err", err)
		}
		if member {
			return true
		}
	}
	return false
}

func (c *Cluster) serveWithdraw(ctx context.Context, from ring.NodeID, _ []byte) ([]byte, error) {
	c.mu.Lock()
	delete(c.joins, from)
	c.mu.Unlock()
	select {
	case c.changes <- struct{}{}: // no change is being decided that makes it a member
		<-c.changes
	case <-ctx.Done():
		return nil, fmt.Errorf("a change is being decided: %w", ctx.Err())
	}
	c.voteMu.Lock()
	vote := c.register
	c.voteMu.Unlock()
	s := c.decidedState()
	member := s.Member(from)
	if l, err := ring.DecodeLayout(vote.Value); err == nil && l.Epoch > s.Newest().Epoch {
		_, accepted := l.Member(from)
		member = member || accepted
	}
	return wire.Marshal(joinVersion, &member), nil
}
