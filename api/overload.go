package api

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/limits/admission"
)

const (
	// overloadEnds is how long a bucket must go without a refusal before the node warns of it again.
	overloadEnds = time.Minute
	// maxOverloads bounds the buckets of which a node warns at once, so that they do not push out all other events.
	maxOverloads = 16
)

// waitFailure returns the answer to a failed wait for a slot or a turn.
func (a *api) waitFailure(bucket string, write bool, err error) (p *web.Problem) {
	switch {
	case errors.Is(err, admission.ErrGone) && write:
		return a.abandoned()
	case errors.Is(err, admission.ErrGone):
		return a.plainFailure(context.Canceled)
	case errors.Is(err, admission.ErrFull):
		p = a.overloaded(bucket, "as many requests wait at this node as may")
	case errors.Is(err, admission.ErrShed):
		p = a.overloaded(bucket, "more requests arrive than this node can do")
	default:
		p = a.overloaded(bucket, "the request waited for as long as its timeout allows, and this node still works on earlier ones")
	}
	if write {
		return p.NothingStored()
	}
	return p
}

// overloaded counts a refusal, and returns the answer. bucket is empty if it is not known.
func (a *api) overloaded(bucket, detail string) *web.Problem {
	a.metrics.refused.Inc()
	if bucket != "" {
		detail = "bucket " + bucket + ": " + detail
		if a.overloads.begins(bucket, time.Now()) {
			// The bucket is part of the message, because the event shows only the message.
			a.log.Warn("bucket "+bucket+" gets more requests than this node can do, so the node refuses some; dunlin top shows who sends them",
				"op", "admission")
		}
	}
	return web.NewProblem(http.StatusServiceUnavailable, "overloaded", detail+"; try again later")
}

// overloads remembers the buckets that were refused lately.
type overloads struct {
	mu     sync.Mutex
	latest map[string]time.Time
}

// begins records a refusal, and reports whether it is the first of an overload.
func (o *overloads) begins(bucket string, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.latest == nil {
		o.latest = map[string]time.Time{}
	}
	maps.DeleteFunc(o.latest, func(_ string, at time.Time) bool { return now.Sub(at) > overloadEnds })
	_, known := o.latest[bucket]
	if !known && len(o.latest) == maxOverloads {
		return false
	}
	o.latest[bucket] = now
	return !known
}
