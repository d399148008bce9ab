package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// Endpoints that this package serves to other nodes.
const (
	EndpointLive = "layout.live" // the live epochs and how far everybody has come
	EndpointNews = "layout.news" // there is something to ask the sender for
	EndpointVote = "layout.vote" // one message of the register that decides the next epoch
	EndpointJoin = "layout.join" // the sender wants to become a member
)

// Caller sends a request to another node and returns its answer.
type Caller interface {
	Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
}

// Handlers are what this node serves to others, by endpoint. They work from New on.
func (c *Cluster) Handlers() map[string]peer.Handler {
	return map[string]peer.Handler{
		EndpointLive: c.serveLive, EndpointNews: c.serveNews, EndpointVote: c.serveVote, EndpointJoin: c.serveJoin,
		EndpointForce: c.serveForce, EndpointFrame: c.serveFrame, EndpointWithdraw: c.serveWithdraw, EndpointFull: RoomOf(c).serveFull,
	}
}

// Connect gives the cluster the way to call other nodes. It is called once, before Start.
func (c *Cluster) Connect(peers Caller) { c.peersRPC = peers }

func (c *Cluster) serveLive(context.Context, ring.NodeID, []byte) ([]byte, error) {
	c.noteCall()
	s := c.decidedState()
	if len(s.Layouts) == 0 {
		return nil, errNoLayout
	}
	if c.keepsBack(*s.Newest()) {
		s = c.live()
	}
	return s.Encode(), nil
}

// serveNews returns at once: the sender does not wait for what this node does with its news.
func (c *Cluster) serveNews(_ context.Context, from ring.NodeID, _ []byte) ([]byte, error) {
	c.askSoon(from)
	return nil, nil
}

// askSoon has the node asked for its live epochs, in the background.
func (c *Cluster) askSoon(id ring.NodeID) {
	select {
	case c.asks <- id:
	default: // gossip tells again
	}
}

// asker asks each node in the background, since an answer may take long, and none twice at once.
func (c *Cluster) asker(ctx context.Context) {
	defer c.running.Done()
	asked, done := map[ring.NodeID]bool{}, make(chan ring.NodeID)
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-c.asks:
			if asked[id] {
				continue
			}
			asked[id] = true
			c.spawn(func() {
				if err := c.fetch(ctx, id); err != nil && ctx.Err() == nil {
					c.log.Debug("cannot fetch a peer's layout", "op", "epoch", "peer", id, "err", err)
				}
				select {
				case done <- id:
				case <-ctx.Done():
				}
			})
		case id := <-done:
			delete(asked, id)
		}
	}
}

// StillLives returns nil if an epoch of the layout has not ended at another node.
func (c *Cluster) StillLives(ctx context.Context, epoch uint64, at ring.NodeID) error {
	s, err := c.askLive(ctx, at)
	if err == nil && s.Layouts[0].Epoch > epoch {
		err = fmt.Errorf("epoch %d of the layout has ended at %s", epoch, at)
	}
	return err
}

// fetch asks a node for its live epochs and hands them to the adopter.
func (c *Cluster) fetch(ctx context.Context, from ring.NodeID) error {
	_, err := c.askLive(ctx, from)
	return err
}

func (c *Cluster) askLive(ctx context.Context, from ring.NodeID) (s epochs.State, err error) {
	if c.peersRPC == nil {
		return s, errNotStarted
	}
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	b, err := c.peersRPC.Call(ctx, from, EndpointLive, nil)
	if err != nil {
		return s, err
	}
	if s, err = epochs.Decode(b); err != nil {
		return s, err
	}
	c.noteMet(from)
	if !c.mayBeOfACopy(from, s) {
		c.hear(s)
	}
	return s, nil
}

// mayBeOfACopy reports whether a node that is no member here may have joined an older copy of a member, by whose epochs this node would have been left
// out. A node that most of its members have not accepted may be a copy itself, and listens.
func (c *Cluster) mayBeOfACopy(from ring.NodeID, s epochs.State) bool {
	met, now := c.metMost(), c.live()
	if !met || len(now.Layouts) == 0 || len(now.Newest().Members) == 1 || now.Member(from) {
		return false
	}
	_, counted := s.Layouts[0].Member(c.cfg.Self)
	return !counted && now.LeftOut(s, c.cfg.Self)
}

// hear takes a peer's word on the live epochs.
func (c *Cluster) hear(s epochs.State) {
	c.mu.Lock()
	newest := digest(s.Newest().Hash())
	c.hearProgress(newest, s.Table)
	if c.knowsLayout(newest) && s.Newest().Epoch <= c.layout.Epoch {
		c.heardBase = max(c.heardBase, s.Layouts[0].Epoch)
	}
	newer := c.layout == nil || s.Newest().Epoch > c.layout.Epoch
	if newer {
		c.heardEpoch, c.heardLayout = true, s.Newest()
	}
	c.mu.Unlock()
	if newer {
		nudge(c.hasHeard)
		c.offer(s)
	}
	c.inbox.kick()
}

// serveVote answers as an acceptor of the epoch after this node's newest one. What it promised or accepted is on the disk
// before the answer leaves.
func (c *Cluster) serveVote(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	req, err := paxos.DecodeRequest(body)
	if err != nil {
		return nil, err
	}
	reply, err := c.voteOn(ctx, from, req)
	if err != nil {
		return nil, err
	}
	return reply.Encode(), nil
}

func (c *Cluster) voteOn(ctx context.Context, from ring.NodeID, req paxos.Request) (paxos.Reply, error) {
	if err := c.mayVoteSoon(ctx); err != nil {
		return paxos.Reply{}, err
	}
	if req.Epoch > 1 && from != c.cfg.Self {
		if err := c.Learn(ctx, from, req.Epoch-1); err != nil {
			return paxos.Reply{}, err
		}
	}
	c.voteMu.Lock()
	defer c.voteMu.Unlock()
	if err := c.mayVote(); err != nil { // a promise may have come meanwhile
		return paxos.Reply{}, err
	}
	s := c.live()
	newest := s.Newest()
	if req.Epoch <= newest.Epoch {
		i := slices.IndexFunc(s.Layouts, func(l ring.Layout) bool { return l.Epoch == req.Epoch })
		if i < 0 {
			return paxos.Reply{}, fmt.Errorf("epoch %d is long decided; this node is at %d", req.Epoch, newest.Epoch)
		}
		return paxos.Reply{Kind: paxos.KindDecided, Epoch: req.Epoch, Ballot: req.Ballot, Value: s.Layouts[i].Encode()}, nil
	}
	if _, ok := newest.Member(c.cfg.Self); !ok || req.Epoch != newest.Epoch+1 {
		return paxos.Reply{}, fmt.Errorf("this node has no vote on epoch %d; it is at %d", req.Epoch, newest.Epoch)
	}
	if err := votable(req, *newest); err != nil {
		return paxos.Reply{}, err
	}
	if c.register.Epoch != req.Epoch {
		c.register = paxos.State{Epoch: req.Epoch}
	}
	next, reply, err := c.register.Handle(req)
	if err != nil {
		return paxos.Reply{}, err
	}
	if !next.Equal(c.register) {
		if err := c.cfg.State.Save(keyRegister, next.Encode()); err != nil {
			return paxos.Reply{}, fmt.Errorf("storing a vote on epoch %d: %w", req.Epoch, err)
		}
		c.register = next
	}
	if next.Decided {
		return reply, c.hearDecided(next.Value)
	}
	return reply, nil
}

// votable returns an error for a layout that cannot follow the newest one. This program may be unable to read it, if it is one of a later
// release. Or it is of another lineage: a message of the lost side may have been on its way since before a forced removal. Were a majority
// to vote for such a layout, no member could adopt it, and no later epoch could be decided.
func votable(req paxos.Request, newest ring.Layout) error {
	if req.Kind == paxos.KindPrepare {
		return nil
	}
	l, err := ring.DecodeLayout(req.Value)
	switch {
	case err != nil:
		return fmt.Errorf("this node does not vote for a layout that it cannot read; upgrade it first: %w", err)
	case l.Epoch != req.Epoch:
		return fmt.Errorf("a layout of epoch %d for epoch %d", l.Epoch, req.Epoch)
	case l.Kinship(newest) != ring.Same:
		return fmt.Errorf("%w: the layout has lineage %s, and this node has lineage %s", ErrApart, lineageText(l.Lineages), lineageText(newest.Lineages))
	}
	return nil
}

// mayVoteSoon gives a node that was just started a moment to be sure of its past. Without its vote, a proposer may have to finish a removal of this
// node that was asked for while it was down.
func (c *Cluster) mayVoteSoon(ctx context.Context) error {
	for end := time.Now().Add(voteTimeout / 2); ; {
		err := c.mayVote()
		if err == nil || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(voteTimeout / 40):
		case <-ctx.Done():
			return err
		}
	}
}

// mayVote returns an error for a node that is not sure of its past, or has stored a forced removal.
func (c *Cluster) mayVote() error {
	if err := c.mayDecide(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pendingLocked() != nil {
		return fmt.Errorf("this node does not vote: %w", errPromised)
	}
	return c.knownToVotersLocked()
}

// mayDecide is mayVote for a forced removal. That needs every member that is left, so it needs no majority.
func (c *Cluster) mayDecide() error {
	if c.cfg.MayVote != nil {
		if err := c.cfg.MayVote(); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.Stopped():
		return fmt.Errorf("this node does not vote: %s", c.outageText())
	case c.gone != "":
		return fmt.Errorf("this node does not vote: %s", c.gone)
	case c.layout == nil:
		return errNoLayout
	}
	return nil
}

// hearDecided takes a decided layout for the live epochs of this node.
func (c *Cluster) hearDecided(value []byte) error {
	l, err := ring.DecodeLayout(value)
	if err != nil {
		return fmt.Errorf("a decided layout: %w", err)
	}
	s := c.live().Clone()
	if len(s.Layouts) == 0 || l.Epoch != s.Newest().Epoch+1 {
		return nil // an older one; a later one is asked for
	}
	_, stays := s.Newest().Member(c.cfg.Self)
	joins := slices.ContainsFunc(l.Members, func(m ring.Member) bool { _, was := s.Newest().Member(m.ID); return !was })
	if joins && !stays {
		return nil // its leave may have ended before, and no new member must be filled from its copy: the others tell which epochs live
	}
	s.Layouts = append(s.Layouts, l)
	c.offer(s)
	return nil
}
