package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// lease is the key of a lock, as one holder knows it.
type lease struct {
	b     *Bucket
	key   string
	value string // unique, so a read tells whether a write with an unknown outcome has taken effect
	ttl   time.Duration

	version, fence uint64    // of the key; 0: it is not held
	since          time.Time // the start of the last acknowledged write, from which the ttl counts at the earliest
	doubtful       bool      // a release has failed, and may have taken effect
	written        bool      // an attempt to take the lock has, or may have, written the key
}

func (l *lease) renewAt() time.Time { return l.since.Add(l.ttl / 3) }

func (l *lease) deadline() time.Time { return l.since.Add(l.ttl - l.ttl/10) }

// patience is how long one node may take to answer, so that a node that hangs leaves time to ask another.
func (l *lease) patience() time.Duration { return max(l.ttl/6, time.Second) }

// newRequest returns a request about the key.
func (l *lease) newRequest(method string) *request {
	return &request{method: method, path: l.b.path(l.key), patience: l.patience(), lane: lockLane}
}

// acquire takes the lock.
func (l *lease) acquire(ctx context.Context, wait bool) error {
	if wait {
		return l.b.c.lockLines.acquire(ctx, l)
	}
	return l.take(ctx)
}

// take makes one attempt to create the key. If ctx ends meanwhile, it still waits briefly for the answer: a write that is cut off
// could arrive after abandon has looked for it.
func (l *lease) take(ctx context.Context) error {
	if ctx.Err() != nil {
		return ended(ctx)
	}
	lingering, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		_ = sleep(lingering, abandonLimit) // ends early when take returns
		cancel()
	})()
	l.version = 0
	err := l.store(lingering, ctx.Done())
	if errors.Is(err, errWithdrawn) {
		return ended(ctx)
	}
	for err == nil && ctx.Err() == nil && time.Since(l.since) > l.ttl/2 { // the answer was slow, so little may be left of the ttl
		err = l.store(lingering, nil)
	}
	p, answered := errors.AsType[*Problem](err)
	refused := answered && p.Status < http.StatusInternalServerError && p.Outcome != OutcomeIndeterminate
	l.written = !errors.Is(err, ErrLocked) && (l.written || l.version != 0 || !refused)
	switch {
	case ctx.Err() == nil || errors.Is(err, ErrLocked):
		return err
	case err == nil:
		return ended(ctx)
	}
	return fmt.Errorf("%w (last failure: %v)", ended(ctx), err)
}

// ended returns an error that matches both the error and the cause of a context that has ended.
func ended(ctx context.Context) error {
	if cause := context.Cause(ctx); cause != ctx.Err() {
		return fmt.Errorf("%w: %w", ctx.Err(), cause)
	}
	return ctx.Err()
}

// abandon removes the key if a failed acquire has left it behind.
func (l *lease) abandon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonLimit)
	defer cancel()
	if l.written && (l.version != 0 || l.refresh(ctx) == nil) {
		_ = l.release(ctx) // otherwise the key expires
	}
}

// awaitRelease returns when the key has no value, or when it is time to look again. It fails only if the credentials are refused.
func (l *lease) awaitRelease(ctx context.Context) error {
	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, lockWait+l.patience())
	defer cancel()
	_, err := l.b.Get(bounded, l.key, Read{Strong: true, IfNoneMatch: "*", Wait: lockWait})
	if p, ok := errors.AsType[*Problem](err); ok && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden) {
		return err
	}
	if !errors.Is(err, ErrNotFound) {
		_ = sleep(ctx, time.Second-time.Since(began)) // the node may have too many waiters
	}
	return nil
}

// renew extends the lock. It tries until nine tenths of the ttl have passed. Errors wrap ErrLockLost.
func (l *lease) renew(ctx context.Context) error {
	ctx, cancel := context.WithDeadline(ctx, l.deadline())
	defer cancel()
	for {
		err := l.store(ctx, nil)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, ErrLocked):
			return fmt.Errorf("%w: its key has expired, or was deleted or overwritten", ErrLockLost)
		case sleep(ctx, firstWait) != nil:
			return fmt.Errorf("%w: it could not be renewed in time: %v", ErrLockLost, err)
		}
	}
}

// store creates the key, or renews it if it is held. The error matches ErrLocked if the key is not, or did not stay, this holder's.
// withdrawn ends a creation that has not been sent.
func (l *lease) store(ctx context.Context, withdrawn <-chan struct{}) error {
	for {
		began, opt := time.Now(), Write{Strong: true, TTL: l.ttl, ContentType: "text/plain; charset=utf-8", IfNoneMatch: "*"}
		r := l.newRequest(http.MethodPut)
		r.body = []byte(l.value)
		if l.version != 0 {
			opt.IfMatch, opt.IfNoneMatch = etagOf(l.version), ""
		} else {
			r.lane, r.withdrawn = takeLane, withdrawn
		}
		w, err := l.b.write(ctx, r, opt)
		switch {
		case err == nil && (w.Fence == 0 || versionOf(w.ETag) == 0):
			return &finalError{errors.New("client: the answer lacks the ETag or the Dunlin-Fence that a lock needs; a proxy may remove them")}
		case err == nil:
			l.version, l.fence, l.since = versionOf(w.ETag), w.Fence, began
			return nil
		case !errors.Is(err, ErrPrecondition) && !retryForgotten(err):
			return err
		}
		switch read := l.refresh(ctx); {
		case read == errNoHolder && l.version == 0 && retryForgotten(err): // the lock is free
		case read != nil:
			return read
		}
	}
}

// retryForgotten reports whether a node could not say if an earlier attempt of a write took effect. A read of a lock's key can.
func retryForgotten(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Type == "urn:dunlin:problem:retry-forgotten"
}

// errNoHolder is the error of refresh for an absent key. The write before it has found the lock held, or its own key gone.
var errNoHolder = fmt.Errorf("%w", ErrLocked)

// lockedBy returns the error for a lock whose key has this value.
func lockedBy(value []byte) error { return fmt.Errorf("%w by %.100q", ErrLocked, holderName(value)) }

// refresh reads the key after a condition has failed. A write of this holder whose answer was lost may have changed the version.
// The error matches ErrLocked if the key is not this holder's.
func (l *lease) refresh(ctx context.Context) error {
	o, err := l.b.get(ctx, l.key, Read{Strong: true}, l.newRequest(http.MethodGet))
	switch {
	case errors.Is(err, ErrNotFound):
		return errNoHolder
	case err != nil:
		return err
	}
	if value, _ := o.Value(); string(value) != l.value || l.version != 0 && o.Fence != l.fence {
		return lockedBy(value)
	}
	l.version, l.fence = versionOf(o.ETag), o.Fence
	return nil
}

// release deletes the key if it is still this holder's, and returns ErrLockLost if it is not.
func (l *lease) release(ctx context.Context) error {
	for {
		_, err := l.b.write(ctx, l.newRequest(http.MethodDelete), Write{Strong: true, IfMatch: etagOf(l.version)})
		switch {
		case retryForgotten(err):
			l.doubtful = true
		case !errors.Is(err, ErrPrecondition):
			l.doubtful = err != nil
			return err
		}
		switch err := l.refresh(ctx); {
		case errors.Is(err, ErrLocked) && l.doubtful:
			return nil
		case errors.Is(err, ErrLocked):
			return ErrLockLost
		case err != nil:
			return err
		}
	}
}
