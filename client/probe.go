package client

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"
)

const (
	probeLimit   = time.Second            // for the answer, and between two probes of a node
	probeStagger = 250 * time.Millisecond // until the next node is probed, too
)

// probe is one request that asks whether a node can serve. All calls share it.
type probe struct {
	began  time.Time
	cancel context.CancelCauseFunc
	done   chan struct{}
	health health // valid when done is closed; doubted if Close has ended the probe
}

func (p *probe) pending() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// askHealth sends a probe. Any answer below 500 is good, because a proxy may hide the path.
func (c *Client) askHealth(ctx context.Context, e *endpoint) health {
	req, err := c.newRequest(ctx, http.MethodGet, e.base+"/readyz?quorum=true&filled=false", nil, nil)
	if err != nil {
		return silent
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return silent
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(resp.Body, maxProblem)); err != nil {
		return silent
	}
	if resp.StatusCode >= http.StatusInternalServerError {
		return weak
	}
	return good
}

// probe returns the current probe of e, and begins one if there is none. For a caller whose ctx has ended, it returns a probe that
// is never done: a real one could outlive Close.
func (p *pool) probe(ctx context.Context, e *endpoint) *probe {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() != nil {
		return &probe{}
	}
	return p.probeLocked(e)
}

func (p *pool) probeLocked(e *endpoint) *probe {
	if old := e.probe; old != nil && (old.pending() || time.Since(old.began) < probeLimit) {
		return old
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	pr := &probe{began: time.Now(), cancel: cancel, done: make(chan struct{})}
	e.probe = pr
	go func() {
		defer cancel(nil)
		var overdue alarm
		overdue.start(probeLimit, func() { cancel(errLate) })
		defer overdue.stop()
		h := p.ask(ctx, e)
		p.mu.Lock()
		defer p.mu.Unlock()
		defer close(pr.done)
		now := time.Now()
		switch pr.health = h; {
		case context.Cause(ctx) == context.Canceled:
			pr.health, e.probe = doubted, nil
		case h != good:
			e.avoid(h, now)
		case e.health == good || !pr.began.Before(e.failed) && !now.Before(e.stalledUntil):
			e.health, e.confirmed = good, now
		}
	}()
	return pr
}

// first probes the nodes in this order, each a little later than the one before. It returns the first that fits after its probe, or nil.
func (p *pool) first(ctx context.Context, order []*endpoint, fits func(*endpoint) bool) *endpoint {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probed := make(chan *endpoint, len(order))
	for begun, ended := 0, 0; ended < len(order); {
		var stagger <-chan time.Time
		if begun < len(order) {
			e := order[begun]
			begun, stagger = begun+1, time.After(probeStagger)
			done := p.probe(ctx, e).done
			go func() {
				select {
				case <-done:
					probed <- e
				case <-ctx.Done():
				}
			}()
		}
		select {
		case e := <-probed:
			if ended++; fits(e) {
				return e
			}
		case <-stagger:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (p *pool) isGood(e *endpoint) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return e.health == good
}

// passedProbe is isGood, but also true for a node that is avoided after a stall.
func (p *pool) passedProbe(e *endpoint) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return e.health == good || e.probe != nil && e.probe.health == good
}

// anotherIsGood reports whether a node other than e passes a probe.
func (p *pool) anotherIsGood(ctx context.Context, e *endpoint) bool {
	p.mu.Lock()
	order := p.orderLocked(p.after(e), time.Now())
	p.mu.Unlock()
	return p.first(ctx, slices.DeleteFunc(order, func(x *endpoint) bool { return x == e }), p.passedProbe) != nil
}

// endProbes cancels the probes that are under way, and waits for them.
func (p *pool) endProbes() {
	for _, e := range p.all {
		p.mu.Lock()
		pr := e.probe
		p.mu.Unlock()
		if pr != nil {
			pr.cancel(nil)
			<-pr.done
		}
	}
}
