package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/ring"
)

// ConflictError says that another change became the next epoch.
type ConflictError struct{ Layout ring.Layout }

func (e *ConflictError) Error() string {
	return fmt.Sprintf("another change was made at the same time and is epoch %d now: check dunlin status, and ask again if yours is still wanted", e.Layout.Epoch)
}

// Errors of Change.
var (
	// ErrNotPrepared: the change was made. This node goes by it when it is prepared, which takes longer than the caller
	// waited.
	ErrNotPrepared = errors.New("the change is decided, but this node is not prepared for it yet")
	// ErrNoMajority: it is not known whether the change was made.
	ErrNoMajority = errors.New("no majority of the members answered in time")
)

// voteTimeout bounds one message of the register.
const voteTimeout = 2 * time.Second

// planFunc makes the next layout from the newest one; live are all that live, oldest first.
type planFunc func(newest ring.Layout, live []ring.Layout) (ring.Layout, error)

// Change decides the next epoch, and returns its layout once this node has adopted it. While another change is under way it
// waits, and Progress names what waits; only members that are stopped for good are taken out at once, and the change that is
// under way is taken back at once. Errors are plan's, with nothing changed, a *ConflictError, or wrap ErrRequest, ErrUnderWay or
// ErrTooMany (nothing changed), ErrNoMajority or ErrNotPrepared.
func (c *Cluster) Change(ctx context.Context, what string, plan planFunc) (ring.Layout, error) {
	for {
		won, err := c.changeNow(ctx, plan)
		if !errors.Is(err, epochs.ErrUnderWay) {
			return won, err
		}
		if err := c.awaitTurn(ctx, what); err != nil {
			return ring.Layout{}, err
		}
	}
}

// awaitTurn waits until one epoch lives.
func (c *Cluster) awaitTurn(ctx context.Context, what string) error {
	c.mu.Lock()
	c.queue = append(c.queue, what)
	c.mu.Unlock()
	err := c.await(ctx, func() bool { return len(c.state.Layouts) == 1 })
	c.mu.Lock()
	i := slices.Index(c.queue, what)
	c.queue = slices.Delete(c.queue, i, i+1)
	c.mu.Unlock()
	if err == nil {
		return nil
	}
	p := c.Progress()
	return fmt.Errorf("%w (epoch %d), and this one did not get its turn in time: nothing was changed. Ask again when the other one has ended, or take that back with `dunlin cancel`. It waits for those %s",
		epochs.ErrUnderWay, p.Epoch, strings.Join(p.Waiting, "; "))
}

// changeNow is Change without waiting for other changes.
func (c *Cluster) changeNow(ctx context.Context, plan planFunc) (ring.Layout, error) {
	select {
	case c.changes <- struct{}{}:
		defer func() { <-c.changes }()
	case <-ctx.Done():
		return ring.Layout{}, ctx.Err()
	}
	if err := c.mayVote(); err != nil {
		return ring.Layout{}, epochs.Refuse("%w", err)
	}
	s := c.live()
	next, err := plan(*s.Newest(), s.Layouts)
	if err != nil {
		return ring.Layout{}, err
	}
	if err := s.MayPropose(next); err != nil && !RoomOf(c).planner().IsRelief(s.Layouts, next) {
		return ring.Layout{}, err
	}
	if next.Epoch != s.Newest().Epoch+1 {
		return ring.Layout{}, fmt.Errorf("a plan for epoch %d after epoch %d", next.Epoch, s.Newest().Epoch)
	}
	possible := func() error {
		_, err := plan(*s.Newest(), s.Layouts)
		if err == nil && slices.ContainsFunc(next.Removed, func(id ring.NodeID) bool { return !s.Newest().IsRemoved(id) && c.Alive(id) }) {
			err = errors.New("the member that it removes answers")
		}
		return err
	}
	res, err := c.decideNext(ctx, *s.Newest(), next.Encode(), possible)
	if err != nil {
		return ring.Layout{}, err
	}
	won, err := ring.DecodeLayout(res.Value)
	if err != nil {
		return ring.Layout{}, fmt.Errorf("the decided layout: %w", err)
	}
	if err := c.hearDecided(res.Value); err != nil {
		return ring.Layout{}, err
	}
	// Others are told even if this node itself cannot adopt it yet.
	defer c.tell(s, won)
	err = c.awaitEpoch(ctx, won.Epoch)
	switch {
	case !res.Mine:
		return won, &ConflictError{won}
	case err != nil:
		return won, fmt.Errorf("%w: epoch %d: %w", ErrNotPrepared, won.Epoch, err)
	}
	return won, nil
}

// tell has everybody whom the new epoch concerns ask for it at once; gossip would tell them later.
func (c *Cluster) tell(s epochs.State, won ring.Layout) {
	s.Layouts = append(s.Layouts[:len(s.Layouts):len(s.Layouts)], won)
	for _, id := range s.WaitedFor() {
		if id != c.cfg.Self {
			c.tellNews(id)
		}
	}
}

// tellNews has a node ask for the epochs that this one knows.
func (c *Cluster) tellNews(id ring.NodeID) {
	if c.peersRPC == nil {
		return
	}
	c.spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), voteTimeout)
		defer cancel()
		_, _ = c.peersRPC.Call(ctx, id, EndpointNews, nil)
	})
}

// decideNext brings a value through the register of the epoch after l, or finds out what was decided there. While no majority answers, it goes on
// only as long as the change is possible: a member that is to be removed may be back.
func (c *Cluster) decideNext(ctx context.Context, l ring.Layout, value []byte, possible func() error) (paxos.Result, error) {
	var run [16]byte
	_, _ = rand.Read(run[:]) // never fails
	acceptors := make([][16]byte, len(l.Members))
	for i, m := range l.Members {
		acceptors[i] = m.ID
	}
	p, err := paxos.New(l.Epoch+1, run, acceptors, value, 0)
	if err != nil {
		return paxos.Result{}, err
	}
	p.Unwanted = func(value []byte) bool { return epochs.Outdated(l, value, c.Alive) }
	pause := 20 * time.Millisecond
	refusals := map[ring.NodeID]error{}
	for {
		res := c.round(ctx, p, refusals)
		if res.Outcome == paxos.Decided {
			c.sendDecided(ctx, p)
			return res, nil
		}
		pause = min(2*pause, time.Second)
		select {
		case <-time.After(pause/2 + c.jitter(pause)):
		case <-ctx.Done():
		}
		if err := possible(); err != nil {
			return paxos.Result{}, fmt.Errorf("%w, and by now %v. Epoch %d may or may not be decided: check dunlin status once the members answer", ErrNoMajority, err, l.Epoch+1)
		}
		if ctx.Err() != nil || c.forcing.Load() > 0 {
			advice := ""
			if epochs.Attend(l, c.Alive) == epochs.NoMajority {
				advice = ". If so many are lost for good, see dunlin remove --force"
			}
			return paxos.Result{}, fmt.Errorf("%w: epoch %d needs the votes of %d of %d members; whether it was decided shows once they vote%s%s",
				ErrNoMajority, l.Epoch+1, len(acceptors)/2+1, len(acceptors), advice, c.refusedBy(l, refusals))
		}
		if err := p.Restart(); err != nil {
			return paxos.Result{}, err
		}
	}
}

type vote struct {
	from  ring.NodeID
	req   paxos.Request
	reply paxos.Reply
	err   error
}

// refusedBy tells, in words, which live members did not vote, and why.
func (c *Cluster) refusedBy(l ring.Layout, refusals map[ring.NodeID]error) string {
	var text strings.Builder
	for _, m := range l.Members {
		if err := refusals[m.ID]; err != nil && c.Alive(m.ID) {
			fmt.Fprintf(&text, "; %s says: %v", m.Name, err)
		}
	}
	return text.String()
}

// round sends a ballot's messages until it is decided, refused or out of reach. It notes the latest error of each acceptor.
func (c *Cluster) round(ctx context.Context, p *paxos.Proposer, refusals map[ring.NodeID]error) paxos.Result {
	votes := make(chan vote, 2*len(p.Acceptors()))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.sendVotes(ctx, p, votes)
	for {
		var res paxos.Result
		select {
		case v := <-votes:
			if v.err != nil {
				refusals[v.from] = v.err
				res = p.Lost(v.from, v.req)
			} else {
				res = p.On(v.from, v.reply)
			}
		case <-ctx.Done():
			return paxos.Result{Outcome: paxos.Unreachable}
		}
		switch res.Outcome {
		case paxos.Send:
			c.sendVotes(ctx, p, votes)
		case paxos.Decided, paxos.Refused, paxos.Unreachable:
			return res
		}
	}
}

func (c *Cluster) sendVotes(ctx context.Context, p *paxos.Proposer, votes chan<- vote) {
	req := p.Request()
	for _, id := range p.Acceptors() {
		c.spawn(func() {
			v := vote{from: id, req: req}
			v.reply, v.err = c.callVote(ctx, id, req)
			votes <- v
		})
	}
}

// sendDecided tells the acceptors, and does not wait for them.
func (c *Cluster) sendDecided(ctx context.Context, p *paxos.Proposer) {
	req := p.Request()
	for _, id := range p.Acceptors() {
		if id != c.cfg.Self {
			c.spawn(func() { _, _ = c.callVote(context.WithoutCancel(ctx), id, req) })
		}
	}
}

func (c *Cluster) callVote(ctx context.Context, to ring.NodeID, req paxos.Request) (paxos.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	if to == c.cfg.Self {
		return c.voteOn(ctx, to, req)
	}
	if c.peersRPC == nil {
		return paxos.Reply{}, errNotStarted
	}
	b, err := c.peersRPC.Call(ctx, to, EndpointVote, req.Encode())
	if err != nil {
		return paxos.Reply{}, err
	}
	return paxos.DecodeReply(b)
}

func (c *Cluster) jitter(d time.Duration) time.Duration { return time.Duration(c.intN(int(d))) }

// intN draws a number below n.
func (c *Cluster) intN(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg.Rand.IntN(n)
}
