package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// strongKey is a fake cluster with one strong key. It remembers no Idempotency-Key unless keyed is set.
type strongKey struct {
	mu             sync.Mutex
	value          string
	version, fence uint64 // fence 0: absent
	expires        time.Time
	keyed          map[string]http.Header
	// fault, if set, says what happens to a request: "hang", "refuse", "lose" its answer, or nothing. The answer may
	// also be "slow", or never come ("mute"). A "late" request takes effect after a second, even if its client has left.
	// "forget" and "apply and forget" answer retry-forgotten.
	fault atomic.Pointer[func(*http.Request) string]
}

func (k *strongKey) bucket(t *testing.T) *Bucket {
	return scripted(t, Options{FirstFirst: true}, []string{"a", "b"}, func(r *http.Request) (*http.Response, error) {
		fault := ""
		if f := k.fault.Load(); f != nil {
			fault = (*f)(r)
		}
		if fault == "hang" {
			<-r.Context().Done()
		}
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		if fault == "refuse" {
			return nil, refused()
		}
		if r.URL.Path == "/readyz" {
			return reply(http.StatusOK, "ok"), nil
		}
		return k.answer(r, fault)
	}).Bucket("s")
}

func (k *strongKey) answer(r *http.Request, fault string) (*http.Response, error) {
	forgotten := reply(503, `{"type":"urn:dunlin:problem:retry-forgotten"}`, "Content-Type", "application/problem+json")
	switch fault {
	case "forget":
		return forgotten, nil
	case "late":
		served := make(chan *http.Response, 1)
		time.AfterFunc(time.Second, func() { served <- k.serve(r) })
		select {
		case resp := <-served:
			return resp, nil
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	resp := k.serve(r)
	switch fault {
	case "apply and forget":
		return forgotten, nil
	case "lose":
		return nil, io.ErrUnexpectedEOF
	case "slow":
		return resp, sleep(r.Context(), time.Second)
	case "mute":
		return nil, sleep(r.Context(), time.Hour)
	}
	return resp, nil
}

func (k *strongKey) fail(f func(*http.Request) string) { k.fault.Store(&f) }

// loseOne loses the answer to the next request with the method.
func (k *strongKey) loseOne(method string) {
	var lost atomic.Bool
	k.fail(func(r *http.Request) string {
		if r.Method == method && !lost.Swap(true) {
			return "lose"
		}
		return ""
	})
}

func (k *strongKey) serve(r *http.Request) *http.Response {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.expires.IsZero() && !time.Now().Before(k.expires) {
		k.fence, k.expires = 0, time.Time{}
	}
	w := httptest.NewRecorder()
	h := w.Header()
	h.Set(headerNode, "n1")
	h.Set("Dunlin-Consistency", "strong")
	h.Set("Content-Type", "application/problem+json")
	var id string
	for name, values := range r.Header {
		if http.CanonicalHeaderKey(name) == headerIdempotency {
			id = values[0]
		}
	}
	match, status := r.Header.Get("If-Match"), http.StatusNoContent
	switch {
	case k.keyed[id] != nil:
		return &http.Response{StatusCode: status, Header: k.keyed[id], Body: http.NoBody}
	case r.Method == http.MethodGet && k.fence == 0:
		status = http.StatusNotFound
	case r.Method == http.MethodGet && r.Header.Get("If-None-Match") == "*":
		status = http.StatusNotModified
	case r.Method == http.MethodGet:
		status = http.StatusOK
	case match != "" && (k.fence == 0 || match != etagOf(k.version)), r.Header.Get("If-None-Match") == "*" && k.fence != 0:
		status = http.StatusPreconditionFailed
	case r.Method == http.MethodDelete:
		k.fence = 0
	default:
		body, _ := io.ReadAll(r.Body)
		k.version++
		k.value, k.fence = string(body), cmp.Or(k.fence, k.version)
		if ttl, err := time.ParseDuration(r.URL.Query().Get("ttl")); err == nil {
			k.expires = time.Now().Add(ttl)
		}
	}
	if k.fence != 0 {
		h.Set("ETag", etagOf(k.version))
		h.Set("Dunlin-Fence", fmt.Sprint(k.fence))
	}
	if k.keyed != nil && status == http.StatusNoContent {
		k.keyed[id] = h
	}
	w.WriteHeader(status)
	if status == http.StatusOK {
		_, _ = w.WriteString(k.value)
	}
	return w.Result()
}

func TestUpdateOfAStrongKeyCountsExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{keyed: map[string]http.Header{}}
		var requests atomic.Int32
		k.fail(func(*http.Request) string { return map[int32]string{0: "lose"}[requests.Add(1)%17] })
		var wg sync.WaitGroup
		for range 30 {
			b := k.bucket(t)
			wg.Go(func() {
				if _, err := b.Update(t.Context(), "k", func(values []Sibling) ([]byte, error) {
					n := 0
					if len(values) > 0 {
						n, _ = strconv.Atoi(string(values[0].Value))
					}
					time.Sleep(time.Millisecond)
					return fmt.Append(nil, n+1), nil
				}, Write{}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if k.value != "30" {
			t.Errorf("30 updates have counted to %s", k.value)
		}
	})
}

func TestOnlyARetryAfterAnUnknownOutcomeSendsSince(t *testing.T) {
	ok := func() (*http.Response, error) {
		return reply(200, "1", "Dunlin-Consistency", "strong", "ETag", `"512"`), nil
	}
	lost := func() (*http.Response, error) { return nil, io.ErrUnexpectedEOF }
	down := func() (*http.Response, error) { return nil, refused() }
	problem := func(status int, body string) func() (*http.Response, error) {
		return func() (*http.Response, error) {
			return reply(status, body, "Content-Type", "application/problem+json"), nil
		}
	}
	type answers = []func() (*http.Response, error)
	synctest.Test(t, func(t *testing.T) {
		var next answers
		var sent []string
		b := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			answer := next[0]
			next, sent = next[1:], append(sent, r.URL.Query().Get("since"))
			return answer()
		}).Bucket("s")
		for _, c := range []struct {
			opt     Write
			answers answers
			since   []string
			outcome string // of the error; empty: success
		}{
			{Write{}, answers{down, lost, ok}, []string{"", "", "0"}, ""},
			{Write{}, answers{lost, down, ok}, []string{"", "512", "512"}, ""},
			{Write{IdempotencyKey: "mine"}, answers{lost, ok}, []string{"", "0"}, ""},
			{Write{IdempotencyKey: "mine", Since: `"7"`}, answers{lost, ok}, []string{`"7"`, `"7"`}, ""},
			{Write{IfMatch: `"256"`}, answers{lost, problem(412, `{"outcome":"none"}`)}, []string{"", "256"}, OutcomeNone},
			{Write{}, answers{lost, problem(400, `{"parameter":"since"}`), ok}, []string{"", "512", ""}, ""}, // a node of release 0.2
			{Write{}, answers{lost, problem(503, `{"type":"urn:dunlin:problem:retry-forgotten"}`)}, []string{"", "512"}, OutcomeIndeterminate},
		} {
			next, sent = c.answers, nil
			_, _, err := b.Add(t.Context(), "k", 1, c.opt)
			p, _ := errors.AsType[*Problem](err)
			if !slices.Equal(sent, c.since) || (err == nil) != (c.outcome == "") || p != nil && p.Outcome != c.outcome {
				t.Errorf("since %q, want %q; %v", sent, c.since, err)
			}
		}
	})
}

// net/http would send the write again by itself, without since.
func TestABrokenConnectionLeadsToARetryWithSince(t *testing.T) {
	var since []string
	var mu sync.Mutex
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if since = append(since, r.URL.Query().Get("since")); len(since) == 2 {
			panic(http.ErrAbortHandler)
		}
		if r.Header.Get(headerIdempotency) == "" {
			t.Error("a write has no Idempotency-Key")
		}
		w.Header().Set("Dunlin-Consistency", "strong")
		w.Header().Set("ETag", `"256"`)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer s.Close()
	c, _ := New([]string{s.URL}, Options{})
	for range 2 {
		if _, err := c.Bucket("s").Put(t.Context(), "k", []byte("v"), Write{}); err != nil {
			t.Fatal(err)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(since, []string{"", "", "256"}) {
		t.Errorf("since: %q", since)
	}
}

func mustLock(t *testing.T, b *Bucket) *Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel() // must not end the lock
	l, err := b.Lock(ctx, "k", LockOptions{Holder: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestALockHasOneHolderAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		var holders atomic.Int32
		var fence atomic.Uint64
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				l := mustLock(t, k.bucket(t))
				if holders.Add(1) != 1 || fence.Swap(l.Fence()) >= l.Fence() {
					t.Errorf("%d holders, fence %d", holders.Load(), l.Fence())
				}
				time.Sleep(3 * defaultLockTTL)
				if _, err := k.bucket(t).Lock(t.Context(), "k", LockOptions{NoWait: true}); !errors.Is(err, ErrLocked) {
					t.Errorf("without waiting: %v", err)
				}
				holders.Add(-1)
				if err := errors.Join(l.Context().Err(), l.Unlock(t.Context()), l.Unlock(t.Context())); err != nil || l.Context().Err() == nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

func TestALockOutlastsLostAnswersAndANodeThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &strongKey{}
		k.loseOne(http.MethodPut)
		began := time.Now()
		l := mustLock(t, k.bucket(t))
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the holder has waited %s for its own key", waited)
		}
		k.loseOne(http.MethodPut)
		time.Sleep(2 * defaultLockTTL)
		k.fail(func(r *http.Request) string { return map[string]string{"a": "hang"}[r.URL.Host] })
		time.Sleep(2 * defaultLockTTL)
		if err := l.Unlock(t.Context()); err != nil || k.fence != 0 {
			t.Errorf("fence %d after Unlock: %v", k.fence, err)
		}
	})
}

func TestALockThatCannotBeRenewedEndsBeforeItsKey(t *testing.T) {
	for _, fault := range []string{"hang", "refuse"} {
		synctest.Test(t, func(t *testing.T) {
			k := &strongKey{}
			l := mustLock(t, k.bucket(t))
			k.fail(func(*http.Request) string { return fault })
			<-l.Context().Done()
			if left := time.Until(k.expires); left != defaultLockTTL/10 || !errors.Is(context.Cause(l.Context()), ErrLockLost) {
				t.Errorf("%s: the context ends %s before the key: %v", fault, left, context.Cause(l.Context()))
			}
			if err := l.Unlock(t.Context()); !errors.Is(err, ErrLockLost) {
				t.Error(err)
			}
		})
	}
}

func TestALostLockLeavesItsSuccessorAlone(t *testing.T) {
	for _, notices := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := (&strongKey{}).bucket(t)
			first := mustLock(t, b)
			if _, err := b.Delete(t.Context(), "k", Write{}); err != nil {
				t.Fatal(err)
			}
			second := mustLock(t, b)
			if notices {
				<-first.Context().Done()
			}
			if err := first.Unlock(t.Context()); !errors.Is(err, ErrLockLost) {
				t.Error(err)
			}
			if err := second.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestWaitingForALockEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := (&strongKey{}).bucket(t)
		held := mustLock(t, b)
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		if _, err := b.Lock(ctx, "k", LockOptions{}); !errors.Is(err, ErrLocked) || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if err := held.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
