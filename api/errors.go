package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/vclock"
)

// mergeSiblings is the advice for a key that is full. Such a key may read as 404.
const mergeSiblings = "deleted values count, and those that expired within the last hour. Read the key, merge its values, and write " +
	"the result with the Dunlin-Context of that read, which a 404 has, too; or overwrite them by a PUT with replace=true"

// The refusals of a write that were decided before anything was stored.
var refusals = []struct {
	err    error
	status int
	kind   string
	advice string
}{
	{vclock.ErrIDReused, http.StatusUnprocessableEntity, "idempotency-key-reused",
		"give every request an Idempotency-Key of its own, and repeat a request unchanged"},
	{vclock.ErrSiblings, http.StatusConflict, "too-many-siblings", mergeSiblings},
	{vclock.ErrBytes, http.StatusConflict, "siblings-too-large", mergeSiblings},
	{vclock.ErrClock, http.StatusConflict, "clock-too-long",
		"stop writing the key for some minutes while all members are up, and the nodes shorten it. " +
			"If the value has a ttl or more than 1 MiB, delete the key instead, and write it again when its tombstone is gone"},
	{vclock.ErrStampAhead, http.StatusServiceUnavailable, "stamp-ahead",
		"a node's clock ran far ahead when the present value was written; check the clocks of all nodes, " +
			"or delete the key with the bucket set to conflict=siblings"},
}

// failure turns an error of a read or a write into an answer.
func (a *api) failure(err error, write bool) *web.Problem {
	for _, r := range refusals {
		if errors.Is(err, r.err) {
			p := web.NewProblem(r.status, r.kind, err.Error()+"; "+r.advice)
			p.Retryable = false
			p.Outcome = peer.None
			return p
		}
	}
	if q, ok := errors.AsType[*peer.QuorumError](err); ok {
		return a.quorumFailure(q, write)
	}
	p := a.plainFailure(err)
	if write {
		p.Outcome = peer.Indeterminate
	}
	return p
}

// writeFailure turns an error of a write into an answer.
func (a *api) writeFailure(err error) *web.Problem {
	if failed, ok := errors.AsType[*kv.ConditionError](err); ok {
		p := conditionFailed()
		p.Acks, p.Siblings = acks(failed.Acks, failed.N), failed.Siblings
		return p.NothingStored()
	}
	if p := cmp.Or(strongRefusal(err), changeRefusal(err)); p != nil {
		return p.NothingStored()
	}
	if full, ok := errors.AsType[*kv.QuotaError](err); ok {
		return quotaRefusal(full)
	}
	if errors.Is(err, kv.ErrKeepTTL) {
		return web.BadParameter("keepttl", err.Error()).NothingStored()
	}
	if errors.Is(err, kv.ErrSessionUnsure) {
		return web.NewProblem(http.StatusServiceUnavailable, "quorum-unavailable", err.Error()).NothingStored()
	}
	_, inRead := errors.AsType[*kv.ReadError](err)
	p := a.failure(err, !inRead)
	if conflict, ok := errors.AsType[*kv.ConflictError](err); ok {
		p.Siblings = conflict.Siblings
	}
	return p.NothingStored()
}

func (a *api) plainFailure(err error) *web.Problem {
	switch {
	case errors.Is(err, replica.ErrCorrupt):
		return web.NewProblem(http.StatusServiceUnavailable, "replica-corrupt", err.Error()+"; it heals from its peers")
	case errors.Is(err, context.DeadlineExceeded):
		return web.NewProblem(http.StatusGatewayTimeout, "timeout", "the request's time ran out; timeout gives it more, up to "+web.MaxTimeout.String())
	case errors.Is(err, context.Canceled):
		p := web.NewProblem(http.StatusServiceUnavailable, "cancelled", "the client closed the connection")
		p.Gone = true
		return p
	}
	a.log.Error("a request failed on this node, and its client got 500; mend the cause in err", "err", err)
	return web.NewProblem(http.StatusInternalServerError, "internal", err.Error())
}

// causes are the answers to requests that reached no quorum. Any other cause is quorum-unavailable.
var causes = map[peer.Cause]struct {
	status int
	kind   string
}{
	peer.CauseTimeout:    {http.StatusGatewayTimeout, "quorum-timeout"},
	peer.CauseOverloaded: {http.StatusServiceUnavailable, "overloaded"},
	peer.CauseFull:       {http.StatusInsufficientStorage, "disk-full"},
	peer.CauseNotReady:   {http.StatusServiceUnavailable, "not-ready"},
	peer.CauseCancelled:  {http.StatusServiceUnavailable, "cancelled"},
	peer.CauseForgotten:  {http.StatusServiceUnavailable, "retry-forgotten"},
}

// quorumFailure turns the failure of a request, in any kind of bucket, into an answer.
func (a *api) quorumFailure(q *peer.QuorumError, write bool) *web.Problem {
	cause, known := causes[q.Cause]
	if !known {
		cause.status, cause.kind = http.StatusServiceUnavailable, "quorum-unavailable"
	}
	p := web.NewProblem(cause.status, cause.kind, q.Error())
	p.Gone, p.Parameter = q.Cause == peer.CauseCancelled, q.Parameter
	if q.Cause == peer.CauseForgotten {
		p.Detail, p.Retryable, p.Outcome = q.Reason+"; read the key to see what it holds", false, peer.Indeterminate
		return p
	}
	if write {
		p.Outcome = cmp.Or(q.Outcome, peer.Indeterminate)
	}
	if q.Strong && p.Outcome == peer.Indeterminate {
		p.Detail += "; the write may take effect, once. To find out, send it again with the same Idempotency-Key and with since"
	}
	if q.N > 0 || !q.Strong { // other buckets answer with zeros if no replica was asked
		p.Required, p.Acked = new(q.Required), new(q.Acked)
	}
	if q.N > 0 {
		p.Acks = acks(q.Acked, q.N)
	}
	for _, r := range q.Replicas {
		if r.Name == "" {
			r.Name = a.nameOf(r.Node)
		}
		if r.Detail == "" && (r.Outcome == peer.WordPending || r.Outcome == peer.WordTimeout) && a.deps.Health.Avoids(r.Node) {
			r.Detail = "its disk is stalled or failing"
		}
		p.Replicas = append(p.Replicas, web.Replica{Node: r.Name, Role: r.Role, Outcome: r.Outcome, Detail: r.Detail})
	}
	return p
}
