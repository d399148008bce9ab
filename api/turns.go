package api

import (
	"context"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/limits/admission"
	"github.com/dunlindb/dunlin/internal/model/quorum"
)

// Costs are in units of a small read or write.
const (
	memoryPerCost = 64 << 10
	keysPerCost   = 32 // of a page's limit
	minPageCost   = 4
	maxPageCost   = 32
)

// timeForWork is what the wait for a turn leaves of a long timeout. A write that times out at work has an unknown outcome.
const timeForWork = 500 * time.Millisecond

// workOn describes a read or write of one key that needs so many bytes of memory.
func (a *api) workOn(t kv.Target, level quorum.Resolved, memory int) admission.Work {
	w := admission.Work{Lane: admission.Lane{Bucket: t.Bucket, Bulk: memory >= memoryPerCost}, Cost: 1 + memory/memoryPerCost}
	if e := a.epochs(); e.Regional() {
		n := quorum.ReplicasOf(e, t.Bucket, a.deps.Self)
		w.Far = t.Strong || level.Count > n.Resolve(quorum.Local).Count || n.Near == n.N
	}
	return w
}

func bulkWork(bucket string, cost int) admission.Work {
	return admission.Work{Lane: admission.Lane{Bucket: bucket, Bulk: true}, Cost: cost}
}

func listingWork(l kv.Listing) admission.Work {
	return bulkWork(l.Bucket, min(minPageCost+l.Limit/keysPerCost, maxPageCost))
}

// inTurn calls do when the work of a single request has its turn. Bulk work without a timeout waits as it does for memory. Any other
// wait is part of the timeout.
func (a *api) inTurn(w *recorder, r *http.Request, work admission.Work, do func() *web.Problem) (p *web.Problem) {
	work.Read = !writes(r.Method)
	if forSlot, waited := web.Waited(r.Context()); waited && r.Context().Err() == nil {
		defer func() {
			if a.gaveUp(r, p) && !leftUnseen(r, p) {
				a.admission.Lost(w.lane, forSlot)
			}
		}()
	}
	if turn, ok := a.turns.TryBegin(work); ok {
		defer turn.End()
		return do()
	}
	limit, counts := maxBulkWait, w.admitted && (!work.Bulk || r.URL.Query().Has("timeout"))
	if counts {
		before, _ := web.Waited(w.memory.working(r))
		timeout := a.timeoutOf(r)
		limit = timeout - min(timeout/4, timeForWork) - before
	}
	began := time.Now()
	turn, err := a.awaitTurn(r, work, limit)
	waited := time.Since(began)
	if w.queued += waited; counts {
		w.memory.waited += waited
	}
	if err != nil {
		return a.waitFailure(work.Bucket, writes(r.Method), err)
	}
	defer turn.End()
	if !w.sender.anonymous { // the token may have been revoked meanwhile
		if p := a.permit(w.route, w, r); p != nil {
			return p
		}
	}
	present := r.Context().Err() == nil // otherwise the line has counted the client
	if p = do(); present && a.gaveUp(r, p) {
		a.turns.Lost(work.Lane, waited)
	}
	return p
}

// gaveUp reports whether the client has left, or its own short timeout has ended the work. The answer must not have begun, because
// a client that has its answer may leave, too.
func (a *api) gaveUp(r *http.Request, p *web.Problem) bool {
	return r.Context().Err() != nil || p != nil && p.Status == http.StatusGatewayTimeout && a.clientOf(r).Hasty
}

// operateInTurn is inTurn for one operation of a batch or a drop. The operation has its whole timeout after the wait.
func (a *api) operateInTurn(r *http.Request, o *operation, work admission.Work, do func() (shown, *web.Problem)) (shown, *web.Problem) {
	work.Bulk, work.Read = true, o.op == "get"
	if turn, ok := a.turns.TryBegin(work); ok {
		defer turn.End()
		return do()
	}
	turn, err := a.awaitTurn(r, work, maxBulkWait)
	if err != nil {
		return shown{}, a.waitFailure(work.Bucket, o.op != "get", err)
	}
	defer turn.End()
	if p := a.judge(r, o.needs(), o.bucket); p != nil { // the token may have been revoked meanwhile
		return shown{}, p.NothingStored()
	}
	return do()
}

func (a *api) awaitTurn(r *http.Request, work admission.Work, limit time.Duration) (admission.Turn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return a.turns.Begin(ctx, work, a.clientOf(r))
}
