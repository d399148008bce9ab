package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// attempts are what may happen to one attempt of a write.
var attempts = map[string]struct {
	do   script
	none bool // certainly nothing was stored
}{
	"refused connection": {func(*http.Request) (*http.Response, error) { return nil, refused() }, true},
	"refused":            {problem(503, OutcomeNone), true},
	"failed condition":   {problem(412, OutcomeNone), true},
	"no answer":          {func(*http.Request) (*http.Response, error) { return nil, errors.New("reset") }, false},
	"too late":           {problem(504, OutcomeIndeterminate), false},
	"a proxy's page":     {func(*http.Request) (*http.Response, error) { return reply(502, "<html>"), nil }, false},
	"cut off": {func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}, false},
}

func problem(status int, outcome string) script {
	return func(*http.Request) (*http.Response, error) {
		return reply(status, fmt.Sprintf(`{"outcome":%q}`, outcome), "Content-Type", "application/problem+json"), nil
	}
}

// A node speaks of its own attempt only.
func TestAFailedWriteTellsOfAllItsAttempts(t *testing.T) {
	for _, names := range [][]string{
		{"no answer", "refused"}, {"no answer", "failed condition"}, {"too late", "refused"}, {"too late", "failed condition"},
		{"a proxy's page", "refused"}, {"too late", "refused connection", "refused"}, {"refused", "cut off"},
		{"refused", "refused"}, {"refused connection", "failed condition"},
	} {
		synctest.Test(t, func(t *testing.T) {
			tries, want := 0, OutcomeNone
			c := scripted(t, Options{Tries: len(names)}, []string{"a", "b", "c"}, func(r *http.Request) (*http.Response, error) {
				a := attempts[names[tries]]
				if tries++; !a.none {
					want = OutcomeIndeterminate
				}
				return a.do(r)
			})
			ctx, cancel := context.WithTimeout(t.Context(), nodeTimeout)
			defer cancel()
			_, err := c.Bucket("b").Put(ctx, "k", []byte("v"), Write{})
			var p *Problem
			if !errors.As(err, &p) || p.Outcome != want || tries != len(names) {
				t.Errorf("%q: error %v after %d tries; want the outcome %s", names, err, tries, want)
			}
		})
	}
}

func TestResultsOfABatchTellOfAllItsAttempts(t *testing.T) {
	const none = `{"status":503,"problem":{"outcome":"none"}}` + "\n"
	for first, want := range map[string]string{"refused": OutcomeNone, "too late": OutcomeIndeterminate, "no answer": OutcomeIndeterminate} {
		synctest.Test(t, func(t *testing.T) {
			tries := 0
			c := scripted(t, Options{}, []string{"a", "b"}, func(r *http.Request) (*http.Response, error) {
				if tries++; tries == 1 {
					return attempts[first].do(r)
				}
				return reply(200, none+none+none+`{"status":204}`), nil
			})
			ops := []Op{{Op: "put", Bucket: "b", Key: "k"}, {Op: "delete", Bucket: "b", Key: "m"}, {Op: "get", Bucket: "b", Key: "k"}, {Op: "put", Bucket: "b", Key: "l"}}
			got, err := c.Batch(t.Context(), ops, Batch{})
			if err != nil || tries != 2 {
				t.Fatalf("%d tries, error %v", tries, err)
			}
			if got[0].Problem.Outcome != want || got[1].Problem.Outcome != want || got[2].Problem.Outcome != OutcomeNone || got[3].Problem != nil {
				t.Errorf("%s: %v, %v, %v, %v; want the outcome %s for writes", first, got[0].Problem, got[1].Problem, got[2].Problem, got[3].Problem, want)
			}
			tries = 0
			if got, err = c.Batch(t.Context(), ops[:1], Batch{}); err == nil || got[0].Problem.Outcome != want {
				t.Errorf("%s, then more results than operations: %v, error %v; want the outcome %s", first, got[0].Problem, err, want)
			}
		})
	}
}

// In a second run, a get would miss what the first run has deleted since, and a put that had failed would come after the delete.
func TestABatchIsNotRepeatedOutOfOrder(t *testing.T) {
	for _, earlier := range []string{"get", "put"} {
		for first, want := range map[string]int{"refused": 2, "too late": 1, "no answer": 1} {
			synctest.Test(t, func(t *testing.T) {
				tries := 0
				c := scripted(t, Options{}, []string{"a", "b"}, func(r *http.Request) (*http.Response, error) {
					if tries++; tries == 1 {
						return attempts[first].do(r)
					}
					return reply(200, "{\"status\":204}\n{\"status\":204}\n"), nil
				})
				_, err := c.Batch(t.Context(), []Op{{Op: earlier, Bucket: "b", Key: "k"}, {Op: "delete", Bucket: "b", Key: "k"}}, Batch{})
				if tries != want || (err == nil) != (want == 2) {
					t.Errorf("%s and delete, %s: %d tries, error %v; want %d tries", earlier, first, tries, err, want)
				}
			})
		}
	}
}

func TestAFailedConditionMatchesErrPrecondition(t *testing.T) {
	for _, status := range []int{304, 412} {
		c := scripted(t, Options{}, []string{"a"}, func(*http.Request) (*http.Response, error) { return reply(status, ""), nil })
		if _, err := c.Bucket("b").Get(t.Context(), "k", Read{IfNoneMatch: `"x"`}); !errors.Is(err, ErrPrecondition) {
			t.Errorf("%d: error %v", status, err)
		}
	}
}

// net/http repeats a request with an Idempotency-Key by itself if a connection breaks that it had kept.
func TestAFailedWriteTellsOfAttemptsThatTheTransportRepeats(t *testing.T) {
	for _, then := range []int{412, 0} {
		var requests atomic.Int32
		var server *httptest.Server
		server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isProbe(r) {
				return
			}
			switch requests.Add(1) {
			case 1:
				return
			case 2:
				if then == 0 { // the node dies
					_ = server.Listener.Close()
				}
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(then)
			_, _ = io.WriteString(w, `{"outcome":"none"}`)
		}))
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(412)
			_, _ = io.WriteString(w, `{"outcome":"none"}`)
		}))
		c, err := New([]string{server.URL, other.URL}, Options{FirstFirst: true})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Bucket("b").Put(t.Context(), "k", []byte("v"), Write{}); err != nil {
			t.Fatal(err)
		}
		_, err = c.Bucket("b").Put(t.Context(), "k", []byte("v"), Write{})
		var p *Problem
		if !errors.As(err, &p) || p.Outcome != OutcomeIndeterminate {
			t.Errorf("%d: error %v after %d requests", then, err, requests.Load())
		}
		server.Close()
		other.Close()
	}
}
