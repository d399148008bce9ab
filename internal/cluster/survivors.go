package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/ring"
)

// survivors are the members that answer while others are down. In a bare majority, a restart of one survivor leaves too few votes for
// any change. An operator's remove or replace then makes a forced removal (FORCE.md, "After a survivor's restart").
type survivors struct{ c *Cluster }

// giveUp carries out an operator's remove or replace: by a vote if the survivors can vote, and else by force. Errors are those of
// Change and force.
func (v survivors) giveUp(ctx context.Context, what string, plan planFunc) (ring.Layout, error) {
	c := v.c
	var obstacle error
	for c.mayDecide() == nil {
		s := c.live()
		next, err := plan(*s.Newest(), s.Layouts)
		if err != nil {
			return ring.Layout{}, err
		}
		if err = v.missingVotes(ctx, *s.Newest()); err == nil {
			break
		}
		if errors.Is(err, errUnknownStart) || errors.Is(err, errPromised) { // the latter: this node has stored the removal already
			allowed := func(live []ring.Layout, next ring.Layout) error { return epochs.MaySkipVote(live, next, c.Alive) }
			if err := allowed(s.Layouts, next); err != nil {
				return ring.Layout{}, err
			}
			var made ring.Layout
			if made, err = c.force(ctx, removedBy(next, *s.Newest()), allowed); !errors.As(err, new(notAgreed)) {
				return made, err
			}
		}
		// A survivor is still starting, has missed a message, or has not noticed the death yet.
		if obstacle == nil || ctx.Err() == nil {
			obstacle = err
		}
		select {
		case <-time.After(joinRetry/2 + c.jitter(joinRetry/2)):
		case <-ctx.Done():
			return ring.Layout{}, obstacle
		}
	}
	return c.Change(ctx, what, plan)
}

// removedBy lists the ids that next removes after now. A name could stand for the member's replacement by the time it is used.
func removedBy(next, now ring.Layout) (ids []string) {
	for _, id := range next.Removed {
		if !now.IsRemoved(id) {
			ids = append(ids, id.String())
		}
	}
	return ids
}

// missingVotes returns nil unless the survivors are a bare majority of l, and one of them does not vote now. The error wraps
// ErrNoMajority, and errUnknownStart if a restart is the cause.
//
// The question is a ballot for the epoch of l. That epoch is decided, so the ballot changes nothing, and released nodes answer it.
func (v survivors) missingVotes(ctx context.Context, l ring.Layout) error {
	c := v.c
	if epochs.Attend(l, c.Alive) != epochs.BareMajority {
		return nil
	}
	var run [16]byte
	_, _ = rand.Read(run[:]) // never fails
	p, err := paxos.New(l.Epoch, run, [][16]byte{c.cfg.Self}, l.Encode(), 0)
	if err != nil {
		return err
	}
	ballot := p.Request()
	asked := slices.DeleteFunc(slices.Clone(l.Members), func(m ring.Member) bool { return m.ID == c.cfg.Self || !c.Alive(m.ID) })
	err = c.askAll(ctx, append(asked, c.cfg.self()), func(ctx context.Context, m ring.Member) error {
		_, err := c.callVote(ctx, m.ID, ballot)
		if err != nil && strings.Contains(err.Error(), errUnknownStart.Error()) {
			return errUnknownStart
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoMajority, err)
	}
	return nil
}

// mayAdmit returns the error of admit for one request. For a node with --replace, it first asks the other survivors. That node never
// causes a forced removal, so if they cannot vote, the error says what an operator has to do.
func (v survivors) mayAdmit(ctx context.Context, s epochs.State, j *joinRequest) error {
	c, newest := v.c, *s.Newest()
	ctx, cancel := context.WithTimeout(ctx, voteTimeout*3/4) // the node waits voteTimeout for the answer
	defer cancel()
	old, taken := c.namesake(j.member.Name, newest, s.Layouts)
	if j.replace && taken && !c.Alive(old.ID) {
		j.risky = v.risksWrites(ctx, s, old.ID)
		if epochs.Attend(newest, c.Alive) == epochs.NoMajority || errors.Is(v.missingVotes(ctx, newest), errUnknownStart) {
			err := fmt.Errorf("too few members can vote on --replace: %s", epochs.VoteAdvice(s.Layouts, c.Alive))
			if c.mounts.check(j.member, j.risky, c.Members()) != nil { // the wait goes on when the first volume brings the votes back
				err = fmt.Errorf("%w, and %w", errMountWait, err)
			}
			return err
		}
	}
	next, err := c.admit(newest, s.Layouts, []joinRequest{*j})
	if err != nil || taken || !c.cfg.Heals {
		return err
	}
	if err := v.holdSpare(ctx, s, j.member); err != nil {
		return err
	}
	return c.cfg.CheckDisk(ctx, j.member, next)
}

var errSpare = errors.New("this node waits as a spare")

// holdSpare returns an error while a member is down, because a join could not end then. Once gossip agrees, the error wraps errSpare.
func (v survivors) holdSpare(ctx context.Context, s epochs.State, spare ring.Member) error {
	c := v.c
	down := slices.DeleteFunc(s.WaitedFor(), c.Alive)
	if len(down) == 0 {
		if silent := slices.DeleteFunc(s.WaitedFor(), v.rollCall(ctx, s)); len(silent) > 0 {
			m, _ := epochs.Find(s.Layouts, silent[0].String())
			return fmt.Errorf("%s does not answer, so a join could not end", m.Name) // the node asks the next member, whose link may work
		}
		return nil
	}
	c.mu.Lock()
	delete(c.joins, spare.ID)
	c.mu.Unlock()
	lost, _ := epochs.Find(s.Layouts, down[0].String())
	return fmt.Errorf("%w until %s returns or is given up: see healing in dunlin status. "+
		"To decide by hand, run `dunlin replace %[2]s --with %s`", errSpare, lost.Name, spare.Name)
}

// risksWrites reports whether giving up the member lost risks default writes.
func (v survivors) risksWrites(ctx context.Context, s epochs.State, lost ring.NodeID) bool {
	answered := v.rollCall(ctx, s)
	e := v.c.Epochs()
	return e == nil || epochs.RisksDefaultWrites(e.Rings(), lost, answered)
}

// rollCall calls the members, because gossip reports a death some seconds late. The result tells which members have answered.
func (v survivors) rollCall(ctx context.Context, s epochs.State) func(ring.NodeID) bool {
	c := v.c
	var answered sync.Map
	var calls sync.WaitGroup
	for _, id := range s.WaitedFor() {
		calls.Go(func() {
			if id == c.cfg.Self || c.Alive(id) && c.fetch(ctx, id) == nil {
				answered.Store(id, true)
			}
		})
	}
	calls.Wait()
	return func(id ring.NodeID) bool { _, ok := answered.Load(id); return ok }
}
