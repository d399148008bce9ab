package web

import (
	"context"
	"time"
)

// BodyTimeout is the usual Timeouts.Body.
const BodyTimeout = 30 * time.Second

// Timeouts are how long a node waits for its clients.
type Timeouts struct {
	Body time.Duration // for the body of a request
	Gone time.Duration // before it gives up the work for a client that has closed its connection
}

type waitedKey struct{}

// WithWaited records how long a request has waited for its turn.
func WithWaited(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, waitedKey{}, d)
}

// Waited returns how long a request has waited for its turn, and whether it has waited at all.
func Waited(ctx context.Context) (time.Duration, bool) {
	d, waited := ctx.Value(waitedKey{}).(time.Duration)
	return d, waited
}

// Working returns the context for the work of a request. The timeout includes the request's wait for its turn. If parent ends, the
// work goes on for t.Gone: a client that has closed only its sending side still waits for the answer.
func (t Timeouts) Working(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	waited, _ := Waited(parent)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(parent), timeout-waited)
	gone := t.Gone
	stop := context.AfterFunc(parent, func() {
		grace := time.AfterFunc(gone, cancel)
		context.AfterFunc(ctx, func() { grace.Stop() })
	})
	return ctx, func() { stop(); cancel() }
}
