package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnlockWorksWithAnEndedContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		l := mustLock(t, k.bucket(t))
		if err := l.Unlock(l.Context()); err != nil || k.fence != 0 { // Unlock itself ends this context
			t.Errorf("fence %d after Unlock: %v", k.fence, err)
		}
		l = mustLock(t, k.bucket(t))
		k.fail(func(*http.Request) string { return "hang" })
		began := time.Now()
		if err := l.Unlock(context.Background()); err == nil || time.Since(began) > unlockLimit {
			t.Errorf("Unlock at silent nodes took %s: %v", time.Since(began), err)
		}
	})
}

func TestAShortLockOutlastsASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		c := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			if err := sleep(r.Context(), 1100*time.Millisecond); err != nil {
				return nil, err
			}
			return k.serve(r), nil
		})
		l, err := c.Bucket("s").Lock(t.Context(), "k", LockOptions{TTL: 5 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := l.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestALockThatFailsLeavesNoKey(t *testing.T) {
	for _, fault := range []string{"slow", "late", "mute", "lose"} {
		synctest.Test(t, func(t *testing.T) {
			k := &strongKey{keyed: map[string]http.Header{}}
			k.fail(func(r *http.Request) string { return map[string]string{http.MethodPut: fault}[r.Method] })
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, err := k.bucket(t).Lock(ctx, "k", LockOptions{})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: %v", fault, err)
			}
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if k.version == 0 || k.fence != 0 {
				t.Errorf("%s: the key has version %d and fence %d", fault, k.version, k.fence)
			}
		})
	}
}

func TestALockReadsItsKeyAfterAForgottenRetry(t *testing.T) {
	for _, fault := range []string{"forget", "apply and forget"} {
		synctest.Test(t, func(t *testing.T) {
			k := &strongKey{}
			var armed atomic.Bool
			k.fail(func(r *http.Request) string {
				if r.Method != http.MethodGet && armed.Swap(false) {
					return fault
				}
				return ""
			})
			b := k.bucket(t)
			armed.Store(true)
			l, err := b.Lock(t.Context(), "k", LockOptions{NoWait: true})
			if err != nil {
				t.Fatalf("%s: %v", fault, err)
			}
			armed.Store(true)
			if _, err := b.Lock(t.Context(), "k", LockOptions{NoWait: true}); !errors.Is(err, ErrLocked) {
				t.Errorf("%s: a second holder: %v", fault, err)
			}
			armed.Store(true)
			time.Sleep(2 * defaultLockTTL)
			armed.Store(true)
			if err := l.Unlock(t.Context()); err != nil || k.fence != 0 {
				t.Errorf("%s: fence %d after Unlock: %v", fault, k.fence, err)
			}
		})
	}
}

func TestTheDeadlineOfALockIsWhenItsContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		l := mustLock(t, k.bucket(t))
		time.Sleep(2*defaultLockTTL + time.Second)
		k.fail(func(*http.Request) string { return "hang" })
		deadline := l.Deadline()
		<-l.Context().Done()
		if !time.Now().Equal(deadline) {
			t.Errorf("the context has ended %s after the deadline", time.Since(deadline))
		}
	})
}

func TestWatchHolderYieldsEachHolderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := (&strongKey{}).bucket(t)
		go func() {
			for range 2 {
				time.Sleep(5 * time.Second)
				l := mustLock(t, b)
				if h, err := b.Holder(t.Context(), "k"); err != nil || h != (Holder{"ann", l.Fence()}) {
					t.Errorf("holder %v: %v", h, err)
				}
				time.Sleep(25 * time.Second) // two renewals
				if err := l.Unlock(t.Context()); err != nil {
					t.Error(err)
				}
			}
		}()
		want := []string{"<nil> <nil>", "&{ann 1} <nil>", "<nil> <nil>", "&{ann 4} <nil>", "<nil> <nil>"}
		var got []string
		for h, err := range b.WatchHolder(t.Context(), "k") {
			if got = append(got, fmt.Sprint(h, " ", err)); len(got) == len(want) {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if _, err := b.Holder(t.Context(), "k"); !errors.Is(err, ErrNotFound) {
			t.Errorf("the holder of a free lock: %v", err)
		}
	})
}

func FuzzHolderName(f *testing.F) {
	for _, name := range []string{"host:12", "two words", "a\nb", "\xff", "x " + strings.Repeat("A", 26)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		// The suffix is one that release 0.3 has written.
		if got := holderName([]byte(name + " 5NQ2ZKXW7HBL3YTDRMCE6VAJ4F")); got != name {
			t.Errorf("%q became %q", name, got)
		}
		if got := holderName([]byte(name + " by curl")); got != name+" by curl" {
			t.Errorf("a value without a suffix became %q", got)
		}
	})
}
