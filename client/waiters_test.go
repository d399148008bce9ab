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
		if requests.Load() > 3*40 || len(b.c.lockLines.byPath) != 0 {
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
