package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/limits/admission"
)

// admit refuses what the client may not do and what this node cannot do now. Any other request waits for its turn and is done.
func (a *api) admit(rt *route, w *recorder, r *http.Request) *web.Problem {
	if p := a.checkOrigin(rt, r); p != nil {
		return p
	}
	if p := a.permit(rt, w, r); p != nil {
		return a.refusal(r, p)
	}
	if rt.free {
		return a.do(rt, w, r)
	}
	r, p := a.enter(w, r)
	if p != nil {
		return p
	}
	w.admitted = true
	defer a.leave(w)
	if _, waited := web.Waited(r.Context()); waited && !w.sender.anonymous { // the token may have been revoked meanwhile
		if p := a.permit(rt, w, r); p != nil {
			return p
		}
	}
	if err := a.deps.Cluster.Ready(); err != nil {
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", err.Error())
	}
	if a.epochs() == nil {
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", "no layout is known yet")
	}
	a.deps.Health.Settle()
	if writes(r.Method) && !isForKeys(rt.path) { // a.write checks the writes of keys, when their values have arrived
		if p := a.refuseAbandoned(r.Context(), false); p != nil {
			return p
		}
	}
	if p = a.do(rt, w, r); leftUnseen(r, p) {
		a.admission.Left(w.lane, w.queued)
	}
	return p
}

// leftUnseen reports whether p shows that the client has left, and an unread body hid that during the wait for a slot.
func leftUnseen(r *http.Request, p *web.Problem) bool {
	return p != nil && p.Gone && r.ContentLength > maxAhead
}

// leave ends a request's turn, unless it has ended already.
func (a *api) leave(w *recorder) {
	if w.admitted {
		w.admitted = false
		a.admission.Leave(w.lane)
	}
}

// do checks the names of the request's parameters and calls the handler.
func (a *api) do(rt *route, w http.ResponseWriter, r *http.Request) *web.Problem {
	if rt.anyQuery {
		return rt.handler(a, w, r, nil)
	}
	q, p := web.ParseQuery(r.URL.RawQuery, rt.params)
	if p != nil {
		return p
	}
	return rt.handler(a, w, r, q)
}

// refusalPause is how long a request that finds the queue full waits for its refusal. Many clients ask again at once, whatever
// Retry-After says: without the pause, refusing them would take most of the processors' time.
const refusalPause = time.Second

// maxAhead is the largest body that is read before a request waits. Only when net/http has read a body, it notices that the client
// goes away.
const maxAhead = 4 << 10

// enter waits until the request is admitted. The caller ends the request's turn by a.leave. The timeout of the request
// includes the wait. After three quarters of the timeout the request is refused, since too little time would be left for the work.
func (a *api) enter(w *recorder, r *http.Request) (*http.Request, *web.Problem) {
	w.lane, r = a.laneOf(w, r)
	w.memory.SetOwner(w.lane.Bucket)
	w.memory.arrived.SetOwner(w.lane.Bucket)
	if isSmall(r) && (a.turns.Sheds(w.lane) || a.admission.Sheds(w.lane)) {
		return r, a.waitFailure(w.lane.Bucket, writes(r.Method), admission.ErrShed)
	}
	if a.admission.TryEnter(w.lane) {
		return r, nil
	}
	start := time.Now()
	if r.ContentLength > 0 && r.ContentLength <= maxAhead {
		body, p := a.timeouts.ReadBody(w, r, maxAhead)
		if p != nil {
			return r, p
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	ctx, cancel := context.WithTimeout(context.Background(), a.timeoutOf(r)*3/4-time.Since(start))
	defer cancel()
	err := a.admission.Enter(ctx, w.lane, a.clientOf(r))
	w.queued = time.Since(start)
	if errors.Is(err, admission.ErrFull) {
		select {
		case <-time.After(refusalPause):
		case <-ctx.Done():
		case <-r.Context().Done():
		}
	}
	if err != nil {
		return r, a.waitFailure(w.lane.Bucket, writes(r.Method), err)
	}
	if r.ContentLength < 0 || r.ContentLength > maxAhead {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(a.opt.BodyTimeout)) // not every writer can
	}
	return r.WithContext(web.WithWaited(r.Context(), w.queued)), nil
}

// clientOf describes the sender of a request that has to wait.
func (a *api) clientOf(r *http.Request) admission.Client {
	return admission.Client{Closed: r.Context().Done(), Grace: a.opt.GoneGrace, Hasty: a.timeoutOf(r) < a.opt.DefaultTimeout}
}

// timeoutOf returns the timeout that a request gives, or the default one. The handler refuses a wrong timeout later.
func (a *api) timeoutOf(r *http.Request) time.Duration {
	if given := r.URL.Query().Get("timeout"); given != "" {
		if d, p := (web.Query{{Name: "timeout", Value: given}}).Timeout(a.opt.DefaultTimeout); p == nil {
			return d
		}
	}
	return a.opt.DefaultTimeout
}
