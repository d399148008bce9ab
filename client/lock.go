package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"
)

var (
	// ErrLocked is matched by the error of Bucket.Lock with NoWait when somebody else holds the lock.
	ErrLocked = errors.New("the lock is held")
	// ErrLockLost is matched by the cause of a Lock's context, and by the error of Unlock, when the lock may have passed to
	// somebody else.
	ErrLockLost = errors.New("the lock was lost")
)

const (
	defaultLockTTL = 30 * time.Second
	leastLockTTL   = time.Second
	lockWait       = 30 * time.Second // of one request that waits for a release
)

// LockOptions are the options of Bucket.Lock. The zero value waits for the lock.
type LockOptions struct {
	// TTL is how long the lock outlives a holder that has crashed: at least 1 s. 0: 30 s.
	TTL time.Duration
	// Holder says who holds the lock, for people who read its key. Empty: the host's name and the process id.
	Holder string
	// NoWait makes Lock fail with ErrLocked if the lock is held.
	NoWait bool
}

// Lock is a held lock. A goroutine renews it until Unlock is called or the lock is lost. It is safe for concurrent use.
type Lock struct {
	lease lease // owned by the goroutine until stopped is closed
	fence uint64

	ctx     context.Context
	cancel  context.CancelCauseFunc
	stopped chan struct{}

	unlocking sync.Mutex
	released  bool
}

// Lock takes the lock that a key of a strong bucket stands for, and waits while somebody else holds it. Waiters are served in no
// order. ctx bounds only the taking: the caller must call Unlock.
//
// If Lock fails after a write with an unknown outcome, the key may block others until its TTL is over.
func (b *Bucket) Lock(ctx context.Context, key string, opt LockOptions) (*Lock, error) {
	if err := checkKey(b.name, key); err != nil {
		return nil, err
	}
	if opt.TTL = cmp.Or(opt.TTL, defaultLockTTL); opt.TTL < leastLockTTL {
		return nil, badParameter("ttl", fmt.Sprintf("the TTL of a lock is %s; use at least %s", opt.TTL, leastLockTTL))
	}
	if opt.Holder == "" {
		host, _ := os.Hostname() // the name is only a label
		opt.Holder = fmt.Sprintf("%s:%d", host, os.Getpid())
	}
	l := &Lock{lease: lease{b: b, key: key, value: opt.Holder + " " + NewIdempotencyKey(), ttl: opt.TTL}, stopped: make(chan struct{})}
	if err := l.lease.acquire(ctx, !opt.NoWait); err != nil {
		return nil, err
	}
	l.fence = l.lease.fence
	l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go l.keep()
	return l, nil
}

// Fence is higher than that of every earlier holder. Send it to what the lock protects, which must refuse a fence below the highest
// that it has seen: a holder that was paused may not know yet that it has lost the lock.
func (l *Lock) Fence() uint64 { return l.fence }

// Context ends with Unlock, or when the lock is lost; its cause then matches ErrLockLost. If the lock cannot be renewed, the context
// ends a tenth of the TTL before anybody else can take the lock, provided that the clocks of the nodes agree.
func (l *Lock) Context() context.Context { return l.ctx }

// Unlock ends the lock's context and releases the lock. An error that matches ErrLockLost says that the lock was not held all the
// time. After any other error, Unlock may be called again; otherwise the lock is free when its TTL is over.
func (l *Lock) Unlock(ctx context.Context) error {
	l.cancel(nil)
	<-l.stopped
	l.unlocking.Lock()
	defer l.unlocking.Unlock()
	var err error
	if !l.released {
		err = l.lease.release(ctx)
		l.released = err == nil
	}
	if cause := context.Cause(l.ctx); errors.Is(cause, ErrLockLost) {
		return cause
	}
	return err
}

// keep renews the lock whenever a third of its TTL has passed.
func (l *Lock) keep() {
	defer close(l.stopped)
	for sleep(l.ctx, time.Until(l.lease.renewAt())) == nil {
		if err := l.lease.renew(l.ctx); err != nil {
			l.cancel(err) // does nothing after Unlock
			return
		}
	}
}

// lease is the key of a lock, as one holder knows it.
type lease struct {
	b     *Bucket
	key   string
	value string // unique, so a read tells whether a write with an unknown outcome has taken effect
	ttl   time.Duration

	version, fence uint64    // of the key; 0: it is not held
	since          time.Time // the start of the last acknowledged write, from which the ttl counts at the earliest
	doubtful       bool      // a release has failed, and may have taken effect
}

func (l *lease) renewAt() time.Time { return l.since.Add(l.ttl / 3) }

// patience is how long one node may take to answer, so that a node that hangs leaves time to ask another.
func (l *lease) patience() time.Duration { return max(l.ttl/6, time.Second) }

// acquire takes the lock. Once it has found the lock held, it outlasts failures that may pass.
func (l *lease) acquire(ctx context.Context, wait bool) error {
	for waiting := false; ; waiting = true {
		l.version = 0
		err := l.store(ctx)
		for err == nil && time.Since(l.since) > l.ttl/2 { // the answer was slow, so little may be left of the ttl
			err = l.store(ctx)
		}
		switch {
		case err == nil:
			return nil
		case wait && errors.Is(err, ErrLocked):
			l.awaitRelease(ctx)
		case waiting && ctx.Err() == nil && mayPass(err):
			_ = sleep(ctx, time.Second) // the next attempt notices the end of ctx
		default:
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// awaitRelease returns when the key has no value, or when it is time to look again.
func (l *lease) awaitRelease(ctx context.Context) {
	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, lockWait+l.patience())
	defer cancel()
	if _, err := l.b.Get(bounded, l.key, Read{Strong: true, IfNoneMatch: "*", Wait: lockWait}); !errors.Is(err, ErrNotFound) {
		_ = sleep(ctx, time.Second-time.Since(began)) // the node may have too many waiters
	}
}

// renew extends the lock. It tries until nine tenths of the ttl have passed. Errors wrap ErrLockLost.
func (l *lease) renew(ctx context.Context) error {
	ctx, cancel := context.WithDeadline(ctx, l.since.Add(l.ttl-l.ttl/10))
	defer cancel()
	for {
		err := l.store(ctx)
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
func (l *lease) store(ctx context.Context) error {
	for {
		began, opt := time.Now(), Write{Strong: true, TTL: l.ttl, ContentType: "text/plain; charset=utf-8", IfNoneMatch: "*"}
		if l.version != 0 {
			opt.IfMatch, opt.IfNoneMatch = etagOf(l.version), ""
		}
		w, err := l.b.write(ctx, &request{method: http.MethodPut, path: l.b.path(l.key), body: []byte(l.value), patience: l.patience()}, opt)
		switch {
		case err == nil && (w.Fence == 0 || versionOf(w.ETag) == 0):
			return &finalError{errors.New("client: the answer lacks the ETag or the Dunlin-Fence that a lock needs; a proxy may remove them")}
		case err == nil:
			l.version, l.fence, l.since = versionOf(w.ETag), w.Fence, began
			return nil
		case !errors.Is(err, ErrPrecondition):
			return err
		}
		if err := l.refresh(ctx); err != nil {
			return err
		}
	}
}

// refresh reads the key after a condition has failed. A write of this holder whose answer was lost may have changed the version.
// The error matches ErrLocked if the key is not this holder's.
func (l *lease) refresh(ctx context.Context) error {
	o, err := l.b.get(ctx, l.key, Read{Strong: true}, l.patience())
	switch {
	case errors.Is(err, ErrNotFound):
		return ErrLocked
	case err != nil:
		return err
	}
	if value, _ := o.Value(); string(value) != l.value || l.version != 0 && o.Fence != l.fence {
		return fmt.Errorf("%w by %.100q", ErrLocked, value)
	}
	l.version, l.fence = versionOf(o.ETag), o.Fence
	return nil
}

// release deletes the key if it is still this holder's, and returns ErrLockLost if it is not.
func (l *lease) release(ctx context.Context) error {
	for {
		_, err := l.b.write(ctx, &request{method: http.MethodDelete, path: l.b.path(l.key), patience: l.patience()}, Write{Strong: true, IfMatch: etagOf(l.version)})
		if !errors.Is(err, ErrPrecondition) {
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
