package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const (
	// maxWait bounds the parameter wait.
	maxWait = 5 * time.Minute
	// maxAnswerTurn is how long the answer to one waiter may hold up those to others.
	maxAnswerTurn = time.Second
)

// waitOf reads the parameter wait. It returns 0 if the request does not wait.
func waitOf(q web.Query) (time.Duration, *web.Problem) {
	wait, p := q.Duration("wait", 0, 0, maxWait)
	if on, _ := q.Boolean("trace", false); on && wait > 0 {
		return 0, web.BadParameter("wait", "trace shows one read, and wait makes many; give one of them")
	}
	return wait, p
}

// holdsBack reports whether a request with wait goes on waiting after a read: the answer would be 304, or it would be 404 and the
// client has named no value.
func (c conditions) holdsBack(s shown, r *http.Request) bool {
	if !s.Found() {
		return !c.noneMatch.given() && c.modified.IsZero()
	}
	if (c.match.given() || !c.unmodified.IsZero()) && !c.rules().Unchanged(s.View) {
		return false
	}
	return !c.isNews(s, s.Version+string(s.form(r)))
}

// waiting is a GET whose first read had no news.
type waiting struct {
	target  target
	reading reading
	cond    conditions
	first   shown
	limit   time.Duration
}

// sharedRead is the outcome of a read for all waiters of a group.
type sharedRead struct {
	shown
	problem *web.Problem
	// large means that the values were dropped. Each waiter that needs them reads them within the budget.
	large bool
}

// Expiry returns when the first of the values expires.
func (s *sharedRead) Expiry() (first int64) {
	for i := range s.Live {
		if at := s.Live[i].Expiry; at != 0 && (first == 0 || at < first) {
			first = at
		}
	}
	return first
}

// readVariant is equal for requests that may share a read. The options point to the session, so a request in a session shares none.
type readVariant struct {
	kv.ReadOptions
	timeout time.Duration
}

// await holds a GET back until a read has news for it, its time is over or the node stops. Then it answers with the latest read.
func (a *api) await(w *recorder, r *http.Request, x waiting) *web.Problem {
	a.leave(w)
	w.memory.Release()
	ctx, cancel := a.timeouts.Working(r.Context(), x.limit)
	defer cancel()
	bucket, key, c := x.target.Bucket, x.target.Key, x.reading
	c.Session = c.session.state()
	began := time.Now()
	state, err := a.deps.Watch.Wait(ctx, watch.Request{
		Key: watch.Key{Bucket: bucket, Key: key}, Variant: readVariant{c.ReadOptions, c.timeout}, Replicas: c.R.Count,
		Read: func(ctx context.Context) watch.State { return a.readShared(ctx, bucket, key, c) },
		News: func(state watch.State) bool {
			s := state.(*sharedRead)
			return s.problem != nil || !x.cond.holdsBack(s.shown, r)
		},
	})
	w.held = time.Since(began)
	switch {
	case err != nil:
		return web.NewProblem(http.StatusServiceUnavailable, "overloaded", err.Error()+" at this node; try another node, or again later").About("wait")
	case errors.Is(ctx.Err(), context.Canceled):
		return a.plainFailure(context.Canceled)
	}
	last, ok := state.(*sharedRead)
	if ok && last.large && !x.cond.holdsBack(last.shown, r) {
		last = a.readAgain(w, r, x)
	}
	defer a.takeAnswerTurn()()
	if p := a.judge(r, access.Read, bucket); p != nil {
		return p
	}
	switch {
	case !ok:
		return x.first.answerRead(w, r, x.cond)
	case last.problem != nil:
		return new(*last.problem)
	}
	return last.answerRead(w, r, x.cond)
}

// readAgain reads the values that a shared read has dropped.
func (a *api) readAgain(w *recorder, r *http.Request, x waiting) *sharedRead {
	t, p := a.target(x.target.Bucket, x.target.Key)
	if p != nil {
		return &sharedRead{problem: p}
	}
	w.memory.waited = 0
	s, p := a.readReserved(w, r, t, x.reading)
	return &sharedRead{shown: s, problem: p}
}

// takeAnswerTurn waits until a waiter's answer may be written, and returns the function that ends the turn. One change may end thousands
// of waits. Their answers take turns to save memory, but not in the queue of other requests. A turn ends by itself after maxAnswerTurn,
// so that clients which do not read cannot keep all turns.
func (a *api) takeAnswerTurn() (end func()) {
	a.answering <- struct{}{}
	overdue := time.AfterFunc(maxAnswerTurn, func() { <-a.answering })
	return func() {
		if overdue.Stop() {
			<-a.answering
		}
	}
}

// readShared reads for waiters, with the layout and the bucket's properties as they are now.
func (a *api) readShared(ctx context.Context, bucket, key string, c reading) *sharedRead {
	if err := a.deps.Cluster.Ready(); err != nil {
		return &sharedRead{problem: web.NewProblem(http.StatusServiceUnavailable, "not-ready", err.Error())}
	}
	t, p := a.target(bucket, key)
	if p != nil {
		return &sharedRead{problem: p}
	}
	claim := a.budget.Claim(nil)
	claim.SetOwner(bucket)
	defer claim.Release()
	// The read holds one of the few turns of package watch, so it counts as work that has begun.
	if p := a.reserveAside(ctx, (*budget.Claim).Extend, &claim, a.deps.KV.ReadCost(t.Target)); p != nil {
		return &sharedRead{problem: p}
	}
	s, p := a.read(ctx, t, c)
	large := s.Bytes > budget.Tiny
	if large {
		s.Result = s.WithoutValues()
	}
	return &sharedRead{s, p, large}
}
