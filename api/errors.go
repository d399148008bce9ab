package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/strong"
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

// failure turns an error of the coordinator into an answer.
func (a *api) failure(err error, write bool) *web.Problem {
	for _, r := range refusals {
		if errors.Is(err, r.err) {
			p := web.NewProblem(r.status, r.kind, err.Error()+"; "+r.advice)
			p.Retryable = false
			p.Outcome = coordinator.None
			return p
		}
	}
	if failed, ok := errors.AsType[*strong.Error](err); ok {
		return a.strongFailure(failed, write)
	}
	var q *coordinator.QuorumError
	if errors.As(err, &q) {
		return a.quorumFailure(q, write)
	}
	p := a.plainFailure(err)
	if write {
		p.Outcome = coordinator.Indeterminate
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
	case errors.Is(err, coordinator.ErrCorrupt):
		return web.NewProblem(http.StatusServiceUnavailable, "replica-corrupt", err.Error()+"; it heals from its peers")
	case errors.Is(err, context.DeadlineExceeded):
		return web.NewProblem(http.StatusGatewayTimeout, "timeout", "the request's time ran out; timeout gives it more, up to "+web.MaxTimeout.String())
	case errors.Is(err, context.Canceled):
		p := web.NewProblem(http.StatusServiceUnavailable, "cancelled", "the client closed the connection")
		p.Gone = true
		return p
	}
	a.log.Error("request failed", "err", err)
	return web.NewProblem(http.StatusInternalServerError, "internal", err.Error())
}

func (a *api) quorumFailure(q *coordinator.QuorumError, write bool) *web.Problem {
	var p *web.Problem
	switch q.Kind {
	case coordinator.Timeout:
		p = web.NewProblem(http.StatusGatewayTimeout, "quorum-timeout", q.Error())
	case coordinator.Full:
		p = web.NewProblem(http.StatusInsufficientStorage, "disk-full", q.Error())
	case coordinator.Overloaded:
		p = web.NewProblem(http.StatusServiceUnavailable, "overloaded", q.Error())
	case coordinator.NotReady:
		p = web.NewProblem(http.StatusServiceUnavailable, "not-ready", q.Error())
	case coordinator.Cancelled:
		p = web.NewProblem(http.StatusServiceUnavailable, "cancelled", q.Error())
		p.Gone = true
	default:
		p = web.NewProblem(http.StatusServiceUnavailable, "quorum-unavailable", q.Error())
	}
	required, acked := q.Required, q.Acked
	p.Parameter, p.Required, p.Acked = q.Parameter, &required, &acked
	if q.N > 0 {
		p.Acks = acks(acked, q.N)
	}
	for _, r := range q.Replicas {
		name := r.Name
		if name == "" {
			name = a.nameOf(r.Node)
		}
		p.Replicas = append(p.Replicas, web.Replica{Node: name, Role: r.Role, Outcome: r.Outcome, Detail: r.Detail})
	}
	if write {
		p.Outcome = q.Outcome
		if p.Outcome == "" {
			p.Outcome = coordinator.Indeterminate
		}
	}
	return p
}
