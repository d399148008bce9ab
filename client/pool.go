package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

const (
	downFor      = time.Second      // a node whose connection has failed gets no retry for this long
	freshFor     = 5 * time.Second  // a node that has served keys or passed a probe gets writes without a probe for this long
	firstAvoid   = time.Second      // until an avoided node is probed
	longestAvoid = 8 * time.Second  // the pause between probes doubles up to this
	stallAvoid   = 30 * time.Second // for a node that passes probes and does not answer requests
	troubledFor  = 10 * time.Second // after a failure, a node does not count as spare
)

// health is what a client knows about a node. Requests go to the nodes with the highest health.
type health int

const (
	silent  health = iota // it does not answer
	weak                  // it answers, but is not ready or reaches no majority
	doubted               // it has answered a request with a failure, and has passed no probe since
	good
)

// endpoint is one node. The pool's mutex guards all fields but the URLs.
type endpoint struct {
	base  string
	shown string // base without a user

	health       health
	confirmed    time.Time     // when it last served keys or passed a probe; zero: never
	failed       time.Time     // when it last failed a request or a probe
	notBefore    time.Time     // retries wait until then
	pause        time.Duration // between two probes while it is avoided
	probeAt      time.Time     // the next of these probes
	stalledUntil time.Time     // until then, a good probe does not readmit it
	probe        *probe        // the latest one
}

// rank is the health of e, lowered while a probe is overdue.
func (e *endpoint) rank(now time.Time) health {
	if p := e.probe; p != nil && p.pending() && now.Sub(p.began) >= probeStagger {
		return min(e.health, doubted)
	}
	return e.health
}

// avoid lowers the health of e, and plans its next probe.
func (e *endpoint) avoid(h health, now time.Time) {
	if e.health == good || !now.Before(e.probeAt) {
		e.pause = min(max(2*e.pause, firstAvoid), longestAvoid)
		e.probeAt = now.Add(e.pause)
	}
	e.health, e.failed = h, now
}

// pool chooses the node for each attempt. It avoids a node from its failure until it passes a probe.
type pool struct {
	all    []*endpoint
	spread bool // calls go to the nodes in turn
	sticky bool // calls go to the node that has answered last
	ask    func(context.Context, *endpoint) health

	mu   sync.Mutex
	next int // the node that a new call prefers
}

// orderLocked returns the nodes, the best first. Among equals, the order is that of the URLs, beginning at start.
func (p *pool) orderLocked(start int, now time.Time) []*endpoint {
	order := slices.Concat(p.all[start:], p.all[:start])
	slices.SortStableFunc(order, func(a, b *endpoint) int {
		return cmp.Or(cmp.Compare(b.rank(now), a.rank(now)), cmp.Compare(max(a.notBefore.Sub(now), 0), max(b.notBefore.Sub(now), 0)))
	})
	return order
}

// order returns the nodes, the best first, and how long a retry must wait for the first one. previous is the node of the call's last
// attempt, or nil. order also begins the probes that are due.
func (p *pool) order(previous *endpoint) ([]*endpoint, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, start := time.Now(), p.next
	if previous != nil {
		start = p.after(previous)
	}
	order := p.orderLocked(start, now)
	if p.spread && previous == nil {
		p.next = p.after(order[0])
	}
	for _, e := range order {
		avoided := e.health != good && (order[0].health != good || !now.Before(e.probeAt))
		inUse := e == order[0] && e.probe != nil && now.Sub(e.probe.began) >= freshFor // a cut-off node goes on serving r=1
		if len(order) > 1 && (avoided || inUse) {
			p.probeLocked(e)
		}
	}
	return order, order[0].notBefore.Sub(now)
}

// after returns the position of the node that follows e.
func (p *pool) after(e *endpoint) int { return (slices.Index(p.all, e) + 1) % len(p.all) }

// choose returns the node for an attempt of r. It probes first if a wrong choice would cost more than a retry.
func (p *pool) choose(ctx context.Context, r *request, order []*endpoint) *endpoint {
	if len(order) == 1 || !p.needsProbe(order[0], r) {
		return order[0]
	}
	if e := p.first(ctx, order, p.isGood); e != nil {
		return e
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.orderLocked(slices.Index(p.all, order[0]), time.Now())[0]
}

func (p *pool) needsProbe(e *endpoint, r *request) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !r.repeat || !r.aboutKeys(): // a cut-off node would answer these from its own state
		return true
	case e.health != good: // all nodes are avoided, and order has begun their probes
		return false
	case r.reads():
		return e.confirmed.IsZero()
	}
	return time.Since(e.confirmed) >= freshFor
}

// served records that e has answered r. Only an answer about keys shows that the node reaches its peers.
func (p *pool) served(e *endpoint, r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sticky {
		p.next = slices.Index(p.all, e)
	}
	if r.aboutKeys() && e.health == good {
		e.confirmed, e.pause = time.Now(), 0
	}
}

// failed records that an attempt at e has failed. The node's health falls to h at most, and retries wait for it for the given time.
func (p *pool) failed(e *endpoint, h health, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if e.failed = now; h < good {
		e.avoid(min(h, e.health), now)
	}
	if until := now.Add(wait); until.After(e.notBefore) {
		e.notBefore = until
	}
}

// stalled records that e passes probes and does not answer requests.
func (p *pool) stalled(e *endpoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e.stalledUntil = time.Now().Add(stallAvoid)
	e.health, e.probeAt = doubted, e.stalledUntil
}

// hasSpare reports whether a node other than e has not failed lately. A failure of e then says nothing about the cluster.
func (p *pool) hasSpare(e *endpoint) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.all, func(x *endpoint) bool {
		return x != e && x.health == good && time.Since(x.failed) > troubledFor
	})
}
