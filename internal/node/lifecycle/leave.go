package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/ring"
)

const (
	leavePause  = 200 * time.Millisecond // between checks of the progress
	decideLimit = 5 * time.Second        // for one proposal
)

// ErrStays is wrapped by the errors of Leave that no wait would end.
var ErrStays = errors.New("this node stays a member")

// Leave proposes the layout without this node, and waits at most timeout until the node has handed over what it holds. Nil
// means that the cluster needs nothing from this disk. Unless alone is 0, Leave gives up when no other member has been alive for so long.
func (m *Manager) Leave(ctx context.Context, timeout, alone time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	logged, inCompany := "", time.Now()
	var last error
	for {
		e := m.deps.Cluster.Epochs()
		if m.deps.Cluster.Gone() || e == nil && m.deps.Cluster.Heard() == 0 && !m.deps.Cluster.Withdraw(ctx) {
			return nil // it has left, or has not joined yet
		}
		if err := m.deps.Cluster.Ready(); e != nil && err != nil { // the others refuse this process
			return fmt.Errorf("%w: %w", ErrStays, err)
		}
		if e == nil || len(m.deps.LivePeers()) > 0 {
			inCompany = time.Now()
		} else if alone > 0 && time.Since(inCompany) >= alone {
			return fmt.Errorf("--leave-alone-timeout (DUNLIN_LEAVE_ALONE_TIMEOUT): this node has not handed over, "+
				"because no other member has been alive for %s; start it again with its data", alone)
		}
		var text string
		switch {
		case e == nil:
			text = "becoming a member first"
		case isMember(e.Newest(), m.deps.Self):
			if err := mustStay(e.Newest().Layout(), m.deps.Self); err != nil {
				return fmt.Errorf("%w: %w", ErrStays, err)
			}
			if logged == "" {
				logged = "a decision"
				m.deps.Log.Info("leaving the cluster; a second signal ends at once", "op", "leave", "timeout", timeout)
			}
			attempt, cancel := context.WithTimeout(ctx, decideLimit)
			_, err := m.deps.Cluster.Change(attempt, "leave "+m.deps.Self.String(), func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) {
				if err := mustStay(newest, m.deps.Self); err != nil { // others may have left while this one waited for its turn
					return ring.Layout{}, err
				}
				return newest.Next(ring.Change{Leave: []ring.NodeID{m.deps.Self}})
			})
			cancel()
			if last = err; err == nil || conflicts(err) {
				continue
			}
			text = "not decided yet: " + err.Error()
		default:
			last = nil
			text = m.leavingWaits()
		}
		if text != logged {
			m.deps.Log.Info("leaving the cluster", "op", "leave", "waiting", text)
			logged = text
		}
		select {
		case <-time.After(leavePause):
		case <-ctx.Done():
			return notLeft(timeout, text, last)
		}
	}
}

// Leaving reports whether this node is a member of a live epoch, but not of the newest.
func (m *Manager) Leaving() bool {
	e := m.deps.Cluster.Epochs()
	return e != nil && !isMember(e.Newest(), m.deps.Self)
}

// Left reports whether this node has completed a leave, so that the members hold all that it held. A removed node has not, and
// a directory that the members refuse proves nothing. Left may be called after Close.
func (m *Manager) Left() bool {
	c := m.deps.Cluster
	return c.Gone() && !c.Stopped() && !slices.Contains(c.Removed(), m.deps.Self)
}

// FinishLeave waits for the end of a leave that was decided before the call, and reports whether the node has left.
// It proposes nothing, and returns false if there is no such leave, or the leave is cancelled.
func (m *Manager) FinishLeave(ctx context.Context) bool {
	for m.Leaving() {
		select {
		case <-time.After(leavePause):
		case <-ctx.Done():
			return false
		}
	}
	return m.Left()
}

// conflicts reports whether another change won the epoch. The caller can propose again at once.
func conflicts(err error) bool {
	_, is := errors.AsType[*cluster.ConflictError](err)
	return is
}

// mustStay returns an error if a leave would cost keys a replica, in any bucket. Only an operator may decide that.
func mustStay(l ring.Layout, id ring.NodeID) error {
	self, _ := l.Member(id)
	region, where := self.RegionName(), "the cluster"
	if !slices.Contains(l.HoldingRegions(), region) {
		return nil
	}
	if l.HasRegions() {
		where = "region " + region
	}
	members := len(l.MembersIn(region))
	if members <= l.N {
		return fmt.Errorf("%s has %d members, and n=%d replicas of each key need as many; stop it for a while, or let it go with dunlin leave", where, members, l.N)
	}
	for _, b := range l.Buckets {
		if members <= b.N {
			return fmt.Errorf("%s has %d members, and the n=%d replicas of bucket %s need as many; stop it for a while, or let it go with dunlin leave", where, members, b.N, b.Bucket)
		}
	}
	return nil
}

// leavingWaits says what the leave waits for.
func (m *Manager) leavingWaits() string {
	waiting := m.deps.Cluster.Progress().Waiting
	if err := m.deps.Cluster.Incomplete(); err != nil {
		waiting = append(waiting, "this node: "+err.Error())
	}
	if len(waiting) == 0 {
		return "the others to go on without it"
	}
	return strings.Join(waiting, "; ")
}

// notLeft is the error of a leave that ran out of time.
func notLeft(timeout time.Duration, waiting string, last error) error {
	if last != nil {
		return fmt.Errorf("--leave-timeout (DUNLIN_LEAVE_TIMEOUT): this node is still a member after %s, because its leave could not be decided: %w; start it again with its data, or remove it", timeout, last)
	}
	return fmt.Errorf("--leave-timeout (DUNLIN_LEAVE_TIMEOUT): this node has not handed over after %s: %s; start it again with its data and it goes on, or remove it", timeout, waiting)
}
