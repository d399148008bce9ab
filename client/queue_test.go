package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The last call waits for 400 s, far beyond the default deadline.
func TestABacklogOfCallsSucceedsWithinTheBound(t *testing.T) {
	for _, x := range []struct{ maxCalls, want int }{{10, 10}, {0, defaultMaxCalls(openFileLimit())}, {-1, 2000}} {
		synctest.Test(t, func(t *testing.T) {
			var sent atomic.Int64
			c := scripted(t, Options{MaxCalls: x.maxCalls}, []string{"a", "b"}, func(r *http.Request) (*http.Response, error) {
				sent.Add(1)
				return after(2 * time.Second)(r)
			})
			time.AfterFunc(time.Second, func() {
				if sent.Load() != int64(x.want) {
					t.Errorf("%+v: %d calls at once", x, sent.Load())
				}
			})
			together(2000, func() { timed(t, func() error { return putOne(t.Context(), c.WithSession(nil)) }) })
			if sent.Load() != 2000 {
				t.Errorf("%+v: %d attempts", x, sent.Load())
			}
		})
	}
}

func TestTheDefaultBoundLeavesFilesForTheProgram(t *testing.T) {
	for files, want := range map[uint64]int{3: 1, 1024: 256, 1 << 63: 1024} {
		if got := defaultMaxCalls(files); got != want {
			t.Errorf("%d calls with %d files", got, files)
		}
	}
}

func TestQueuedCallsKeepTheirOrderAndTheirDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := ""
		b := scripted(t, Options{MaxCalls: 1}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			sent += path.Base(r.URL.Path)
			return after(2 * time.Second)(r)
		}).Bucket("b")
		var calls sync.WaitGroup
		for i, limit := range []time.Duration{time.Hour, time.Hour, time.Second, time.Hour, time.Hour} {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				_, err := b.Put(ctx, fmt.Sprint(i), nil, Write{})
				if errors.Is(err, context.DeadlineExceeded) != (i == 2) || errors.Is(err, ErrOutcomeUnknown) {
					t.Errorf("call %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
		if calls.Wait(); sent != "0134" {
			t.Errorf("sent %s", sent)
		}
	})
}

func TestADeadClusterFailsTheWholeQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := scripted(t, Options{MaxCalls: 2}, []string{"a"}, after(time.Hour)), time.Now()
		var unsent atomic.Int64
		together(100, func() {
			if err := putOne(t.Context(), c); errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrOutcomeUnknown) {
				unsent.Add(1)
			}
		})
		if unsent.Load() < 96 || time.Since(began) > 2*defaultDeadline {
			t.Errorf("%d calls have failed unsent, after %s", unsent.Load(), time.Since(began))
		}
	})
}

func TestCallbacksAndLoopsMayUseAFullClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *Client
		var sent int
		nested := func(error) { timed(t, func() error { return getOne(t.Context(), c) }) }
		c = scripted(t, Options{MaxCalls: 1, OnRetry: nested}, []string{"a"}, func(*http.Request) (*http.Response, error) {
			if sent++; sent == 1 {
				return nil, refused()
			}
			return reply(200, `{"keys":["k"]}`), nil
		})
		for _, err := range c.Bucket("b").All(t.Context(), List{}) {
			nested(err)
		}
		if sent != 4 || c.calls.free != 1 {
			t.Errorf("%d requests, %d free places", sent, c.calls.free)
		}
	})
}

func TestLocksAndWatchesPassABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		c := scripted(t, Options{MaxCalls: 1}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/kv/s/k" {
				return k.serve(r), nil
			}
			return after(4 * time.Second)(r)
		})
		l := mustLock(t, c.Bucket("s"))
		time.AfterFunc(time.Minute, func() {
			for _, err := range c.Bucket("s").Watch(t.Context(), "k", Read{}) {
				if err := errors.Join(err, l.Unlock(t.Context())); err != nil {
					t.Error(err)
				}
				break
			}
		})
		together(100, func() { timed(t, func() error { return putOne(t.Context(), c) }) })
	})
}

func TestAPausedProcessGivesItsNodeMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a alarm
		began, rung := time.Now(), make(chan struct{})
		a.start(time.Minute, func() { close(rung) })
		a.mu.Lock()
		a.due = began // so the timer seems to fire a minute late
		a.mu.Unlock()
		if <-rung; time.Since(began) != time.Minute+pauseLimit {
			t.Errorf("the alarm rang after %s", time.Since(began))
		}
	})
}
