package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/limits/admission"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const (
	// maxBulkWait is how long a request that gives no timeout waits for memory, or for the turn of bulk work.
	maxBulkWait = time.Minute
	// tracedCopies is how many times its values a traced answer may take, because it is rendered in memory.
	tracedCopies = 24
)

// holding is the memory of a single request.
type holding struct {
	budget.Claim
	arrived budget.Claim  // of api.arriving
	traced  bool          // the answer is rendered in memory
	waited  time.Duration // for memory and turns, as far as the timeout includes that
}

// tiny reports whether the request can hold n bytes without the budget. Most requests can, and so they share no lock.
func (h *holding) tiny(n int) bool { return n <= budget.Tiny && h.Bytes() == 0 }

// answerCost returns the memory for an answer with values of n bytes.
func (h *holding) answerCost(n int) int {
	if h.traced {
		return n * tracedCopies
	}
	return n
}

// working returns the context for a.timeouts.Working, which subtracts the waits from the timeout.
func (h *holding) working(r *http.Request) context.Context {
	if h.waited == 0 {
		return r.Context()
	}
	forTurn, _ := web.Waited(r.Context())
	return web.WithWaited(r.Context(), forTurn+h.waited)
}

// recorderOf returns the recorder that outermost has made.
func recorderOf(w http.ResponseWriter) *recorder {
	if t, ok := w.(*traceWriter); ok {
		w = t.ResponseWriter
	}
	return w.(*recorder)
}

// waitFunc is the method Wait or Extend of budget.Claim.
type waitFunc func(*budget.Claim, context.Context, int) error

// reserve waits until the request holds n bytes. The caller keeps nothing large meanwhile.
func (a *api) reserve(w *recorder, r *http.Request, n int) *web.Problem {
	return a.reserveBy((*budget.Claim).Wait, w, r, n)
}

// reserveBy is reserve with a choice of how to wait. While the request waits, it leaves its slot to requests that need less memory.
func (a *api) reserveBy(wait waitFunc, w *recorder, r *http.Request, n int) *web.Problem {
	if w.memory.tiny(n) || w.memory.Try(n) {
		return nil
	}
	limit := maxBulkWait
	if w.admitted && r.URL.Query().Has("timeout") {
		limit = a.timeoutOf(r) * 3 / 4
		defer func(began time.Time) { w.memory.waited += time.Since(began) }(time.Now())
	}
	ctx, cancel := a.timeouts.Working(w.memory.working(r), limit)
	defer cancel()
	defer func(began time.Time) { w.queued += time.Since(began) }(time.Now())
	yields := w.admitted && a.budget.Stats().Waiting < admission.MaxWaiting // beyond that, the slots bound the waiters
	if yields {
		a.leave(w)
	}
	err := wait(&w.memory.Claim, ctx, n)
	if err == nil && yields {
		err = a.admission.Enter(ctx, w.lane, admission.Client{})
		w.admitted = err == nil
	}
	switch {
	case err != nil:
		return a.memoryFailure(w.lane.Bucket, err)
	case !w.sender.anonymous: // the token may have been revoked meanwhile
		return a.permit(w.route, w, r)
	}
	return nil
}

// reserveAside is reserve for work that has a claim of its own, beside that of its request.
func (a *api) reserveAside(ctx context.Context, wait waitFunc, claim *budget.Claim, n int) *web.Problem {
	if claim.Try(n) {
		return nil
	}
	ctx, cancel := a.timeouts.Working(ctx, maxBulkWait)
	defer cancel()
	if err := wait(claim, ctx, n); err != nil {
		return a.memoryFailure(claim.Owner(), err)
	}
	return nil
}

func (a *api) memoryFailure(bucket string, err error) *web.Problem {
	if errors.Is(err, context.Canceled) {
		return a.plainFailure(err)
	}
	return a.overloaded(bucket, "the request waited for memory, and other requests still hold it")
}

// readReserved is read within the budget. If the values exceed the estimate and memory is short, it drops them, waits, and reads again.
func (a *api) readReserved(w *recorder, r *http.Request, t target, c reading) (shown, *web.Problem) {
	for need := a.deps.KV.ReadCost(t.Target); ; {
		if p := a.reserve(w, r, need); p != nil {
			return shown{}, p
		}
		var s shown
		p := a.inTurn(w, r, a.workOn(t.Target, c.R, need), func() (p *web.Problem) {
			s, p = a.read(w.memory.working(r), t, c)
			return p
		})
		if need = w.memory.answerCost(s.Bytes); w.memory.tiny(need) || w.memory.Try(need) {
			return s, p
		}
	}
}

// writeReserved is write within the budget.
func (a *api) writeReserved(w *recorder, r *http.Request, wr write) (shown, *web.Problem) {
	need, wait := a.deps.KV.WriteCost(&wr.Write, len(wr.Value)), (*budget.Claim).Wait
	if wr.ReturnBody {
		need = w.memory.answerCost(need)
	}
	if w.memory.Bytes() > 0 {
		wait = (*budget.Claim).Extend
	}
	if p := a.reserveBy(wait, w, r, need); p != nil {
		return shown{}, p.NothingStored()
	}
	var s shown
	p := a.inTurn(w, r, a.workOn(wr.Target, wr.W, need), func() (p *web.Problem) {
		s, p = a.write(w.memory.working(r), wr)
		return p
	})
	if held := w.memory.answerCost(s.Bytes); !w.memory.tiny(held) {
		w.memory.Set(held) // a write cannot be done again
	}
	return s, p
}

// fillPage calls fill until memory has sufficed for the beginning of a page. need is the memory for the first call. The request then
// holds the memory of the page. An error is a *refusedError, or that of fill.
func (a *api) fillPage(w *recorder, r *http.Request, work admission.Work, need int, fill func(*kv.Room) error) error {
	for {
		if p := a.reserve(w, r, max(need, kv.PageCost)); p != nil {
			return &refusedError{p}
		}
		room := a.deps.KV.NewRoom(&w.memory.Claim)
		var err error
		if p := a.inTurn(w, r, work, func() *web.Problem { err = fill(room); return nil }); p != nil {
			return &refusedError{p}
		}
		short, ok := errors.AsType[*kv.ShortError](err)
		if !ok {
			room.Trim()
			return err
		}
		need = short.Need
	}
}

// refusedError carries the answer to a failed wait for memory through functions that return errors.
type refusedError struct{ problem *web.Problem }

// Error gives the problem's detail.
func (e *refusedError) Error() string { return e.problem.Detail }
