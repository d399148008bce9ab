package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// CallAsync is Call for who does not wait for the answer: it spares a goroutine and a context. done is called once, with what
// Call would have returned, perhaps before CallAsync returns; it must not block, since the answers of other calls wait behind
// it. body must not be changed before that. limit takes the place of the context's deadline, which the receiver keeps, too;
// here it is noticed up to a second late. cancel gives the call up, if it has not ended: done then gets KindExpired. It may be
// called any number of times.
func (t *Transport) CallAsync(to ring.NodeID, endpoint string, body []byte, limit time.Duration, done func([]byte, error)) (cancel func()) {
	r := request{to, endpoint, body}
	if err := t.check(r); err != nil {
		done(nil, err)
		return func() {}
	}
	p := t.peer(to)
	if p == nil {
		done(nil, r.fail(KindClosed, true, ErrClosed))
		return func() {}
	}
	if !p.enter() {
		done(nil, r.failText(KindOverloaded, true, tooManyCalls))
		return func() {}
	}
	if s := p.live(); s != nil {
		due := time.Now().Add(limit)
		id := s.start(r, limit, func(payload []byte, err error) {
			if neverSent(err) {
				p.startAnew(r, max(time.Until(due), time.Millisecond), done)
				return
			}
			p.leave()
			done(payload, err)
		})
		return func() { s.giveUp(id, context.Canceled) }
	}
	return p.startAnew(r, limit, done)
}

// check refuses what cannot be sent to anybody.
func (t *Transport) check(r request) error {
	switch {
	case r.to == t.opt.Self || r.to.IsZero():
		return r.failText(KindInvalid, true, "not a peer")
	case r.endpoint == "" || len(r.endpoint) > maxEndpoint:
		return r.failText(KindInvalid, true, "bad endpoint name")
	case len(r.body) > t.opt.MaxFrame-frameOverhead:
		return r.failText(KindInvalid, true, fmt.Sprintf("request of %d bytes exceeds the largest frame", len(r.body)))
	}
	return nil
}

// live is the session, if there is one that leads where the peer is.
func (p *remote) live() *session {
	addr, known := p.t.opt.Lookup(p.id)
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.session; s != nil && s.cause() == nil && (!known || s.addr == addr) {
		return s
	}
	return nil
}

// startAnew makes the call on a goroutine, since it has to wait for a connection. The call has entered.
func (p *remote) startAnew(r request, limit time.Duration, done func([]byte, error)) (cancel func()) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	if !p.t.spawn(func() {
		defer cancel()
		payload, err := p.try(ctx, r)
		p.leave()
		done(payload, err)
	}) {
		cancel()
		p.leave()
		done(nil, r.fail(KindClosed, true, ErrClosed))
	}
	return cancel
}
