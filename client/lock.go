package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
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
	unlockLimit    = 10 * time.Second // of Unlock
	abandonLimit   = 2 * time.Second  // of each of the two steps after Lock's context has ended: the write in flight, and its removal
)

// LockOptions are the options of Bucket.Lock. The zero value waits for the lock.
type LockOptions struct {
	// TTL is how long the lock outlives a holder that has crashed: at least 1 s. 0: 30 s.
	TTL time.Duration
	// Holder is the name that Bucket.Holder and Bucket.WatchHolder show to others, such as an address. Empty: the host's name and the process id.
	Holder string
	// NoWait makes Lock fail with ErrLocked if the lock is held.
	NoWait bool
}

// Lock is a held lock. A goroutine renews it until Unlock is called or the lock is lost. It is safe for concurrent use.
type Lock struct {
	lease lease // owned by the goroutine until stopped is closed
	fence uint64

	deadline atomic.Pointer[time.Time]

	ctx     context.Context
	cancel  context.CancelCauseFunc
	stopped chan struct{}

	unlocking sync.Mutex
	released  bool
}

// Lock takes the lock that a key of a strong bucket stands for, and waits while somebody else holds it. The waiters of one Client
// queue, and only the first asks the cluster. Clients are served in no order.
// ctx bounds only the taking: the caller must call Unlock.
//
// A Lock that fails removes the key that it may have written, so it can return up to 4 s after ctx has ended. Only if the cluster
// does not answer in that time, the key may block others until its TTL is over.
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
	l := &Lock{lease: lease{b: b, key: key, value: opt.Holder + " " + rand.Text(), ttl: opt.TTL}, stopped: make(chan struct{})}
	if err := l.lease.acquire(ctx, !opt.NoWait); err != nil {
		l.lease.abandon(ctx)
		return nil, err
	}
	l.fence = l.lease.fence
	l.deadline.Store(new(l.lease.deadline()))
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

// Deadline is when the lock's context ends unless a renewal succeeds before. Each renewal moves it. Pass it to a watchdog that must
// stop the work even if this process is paused.
func (l *Lock) Deadline() time.Time { return *l.deadline.Load() }

// Unlock ends the lock's context and releases the lock. An error that matches ErrLockLost says that the lock was not held all the
// time. After any other error, Unlock may be called again; otherwise the lock is free when its TTL is over.
//
// Unlock also works if ctx has ended. It uses only the values of ctx, and gives up after 10 s.
func (l *Lock) Unlock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockLimit)
	defer cancel()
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
		l.deadline.Store(new(l.lease.deadline()))
	}
}
