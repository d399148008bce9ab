package cluster

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// openVoteAge is about how long a member leaves a vote to its proposer.
const openVoteAge = 3 * time.Second

// openVotes ends votes on a removal whose proposer has crashed. No operator watches a healing. So the next change would take that
// removal up, perhaps days after the member's return.
type openVotes struct{ c *Cluster }

func (o openVotes) run(ctx context.Context) {
	defer o.c.running.Done()
	for earlier := []byte(nil); o.c.cfg.Heals; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(openVoteAge + o.c.jitter(time.Second)):
		}
		accepted := o.accepted()
		if accepted != nil && bytes.Equal(accepted, earlier) {
			o.end(ctx, accepted)
		}
		earlier = accepted
	}
}

// accepted returns the layout that this node has accepted, without having heard of a decision, or nil.
func (o openVotes) accepted() []byte {
	o.c.voteMu.Lock()
	vote := o.c.register
	o.c.voteMu.Unlock()
	if s := o.c.decidedState(); vote.Decided || len(s.Layouts) == 0 || vote.Epoch != s.Newest().Epoch+1 {
		return nil
	}
	return vote.Value
}

// end proposes a layout without a change, which wins unless the removal may be decided already. end waits until all members answer,
// because only a healing, with its guards, may give up a silent member.
func (o openVotes) end(ctx context.Context, accepted []byte) {
	ctx, cancel := context.WithTimeout(ctx, 2*voteTimeout)
	defer cancel()
	won, err := o.c.changeNow(ctx, func(newest ring.Layout, live []ring.Layout) (ring.Layout, error) {
		next, err := ring.DecodeLayout(accepted)
		down := slices.DeleteFunc(epochs.State{Layouts: live}.WaitedFor(), o.c.Alive)
		if err != nil || next.Epoch != newest.Epoch+1 || len(next.Removed) == len(newest.Removed) || len(down) > 0 {
			return ring.Layout{}, errNothingToDo
		}
		return newest.Next(ring.Change{})
	})
	o.c.log.Debug("tried to end an open vote", "op", "vote", "epoch", won.Epoch, "err", err)
}
