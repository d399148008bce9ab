package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitersOfOneClientCostFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		var requests atomic.Int64
		k.fail(func(*http.Request) string { requests.Add(1); return "" })
		b := k.bucket(t)
		together(40, func() {
			l := mustLock(t, b)
			time.Sleep(100 * time.Millisecond)
			timed(t, func() error { return l.Unlock(t.Context()) })
		})
		// The first holder needs no poll. If it is alone in the line, the second needs two more requests to find the lock held.
		if requests.Load() > 3*40-1+2 || len(b.c.lockLines.byPath) != 0 {
			t.Errorf("%d requests; %d lines are left", requests.Load(), len(b.c.lockLines.byPath))
		}
	})
}

func TestWaitersThatGiveUpNameTheHolderAndPassTheTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		b, held := k.bucket(t), mustLock(t, k.bucket(t))
		go together(3, func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
			defer cancel()
			_, err := b.Lock(ctx, "k", LockOptions{})
			if !errors.Is(err, ErrLocked) || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `"ann"`) {
				t.Error(err)
			}
		})
		synctest.Wait()
		time.AfterFunc(time.Minute, func() { _ = held.Unlock(t.Context()) })
		timed(t, func() error { return mustLock(t, b).Unlock(t.Context()) })
	})
}

func TestAHolderWhoseKeyIsDeletedBlocksNoWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := (&strongKey{}).bucket(t)
		held := mustLock(t, b)
		time.AfterFunc(time.Second, func() { _, _ = b.Delete(t.Context(), "k", Write{}) })
		took := timed(t, func() error { return mustLock(t, b).Unlock(t.Context()) })
		if err := held.Unlock(t.Context()); took > 2*time.Second || !errors.Is(err, ErrLockLost) {
			t.Errorf("the waiter took %s; the holder: %v", took, err)
		}
	})
}

func TestADeadClusterDoesNotFailWaitersOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := scripted(t, Options{}, []string{"a"}, after(time.Hour)).Bucket("s"), time.Now()
		together(40, func() {
			if _, err := b.Lock(t.Context(), "k", LockOptions{}); err == nil || time.Since(began) > 3*defaultDeadline {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
		})
	})
}

func TestNewLocksPassOtherCallsAndLeaveTheirQueueUnsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var creations atomic.Int64
		c := scripted(t, Options{MaxCalls: 1}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			if r.Header.Get("If-None-Match") == "*" {
				creations.Add(1)
			}
			return after(time.Second)(r)
		})
		go func() { _ = putOne(t.Context(), c) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		together(10, func() { _, _ = c.Bucket("s").Lock(ctx, "k", LockOptions{NoWait: true}) })
		if creations.Load() != 1 {
			t.Errorf("%d locks were sent, want only the first", creations.Load())
		}
	})
}
