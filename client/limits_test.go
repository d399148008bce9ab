package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowNodesGetOneAttemptEach(t *testing.T) {
	for name, probe := range map[string]time.Duration{"probes pass": 0, "probes are slow, too": 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var attempts atomic.Int64
			c := scriptedWithProbes(t, Options{}, []string{"a", "b", "c"}, func(r *http.Request) (*http.Response, error) {
				if isProbe(r) {
					return after(probe)(r)
				}
				attempts.Add(1)
				return after(4 * time.Second)(r)
			})
			together(100, func() { timed(t, func() error { return putOne(t.Context(), c) }) })
			if attempts.Load() != 100 {
				t.Errorf("%s: %d attempts", name, attempts.Load())
			}
		})
	}
}

func TestRetriesHaveABudget(t *testing.T) {
	for name, answer := range map[string]script{
		"504":       problem(504, OutcomeIndeterminate),
		"429":       func(*http.Request) (*http.Response, error) { return reply(429, ""), nil },
		"no answer": after(time.Hour),
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{serve: answer}
			c := f.client(t, Options{})
			together(1000, func() { _ = putOne(t.Context(), c) })
			if hosts, _ := f.take(); len(hosts) < 1100 || len(hosts) > 1200 {
				t.Errorf("%s: %d attempts", name, len(hosts))
			}
			time.Sleep(2 * time.Minute)
			_ = putOne(t.Context(), c)
			if hosts, _ := f.take(); len(hosts) < 3 {
				t.Errorf("%s: the budget has not recovered: %d attempts", name, len(hosts))
			}
		})
	}
}

// Far more calls fail at once than the budget has tokens.
func TestTheFailureOfOneNodeNeedsNoBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{serve: func(r *http.Request) (*http.Response, error) {
			if time.Sleep(time.Second); r.URL.Host == "a" {
				return problem(504, OutcomeIndeterminate)(r)
			}
			return reply(204, ""), nil
		}}
		c := f.client(t, Options{})
		together(3000, func() { timed(t, func() error { return putOne(t.Context(), c) }) })
	})
}

func TestAProxyThatTurnsAWriteAwayIsObeyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		c := scripted(t, Options{}, []string{"a"}, func(r *http.Request) (*http.Response, error) {
			if time.Since(began) < 3*time.Second {
				return reply(429, "", "Retry-After", "3"), nil
			}
			return problem(412, OutcomeNone)(r)
		})
		if err := putOne(t.Context(), c); !errors.Is(err, ErrPrecondition) || errors.Is(err, ErrOutcomeUnknown) {
			t.Error(err)
		}
	})
}

func TestACallDoesNotWaitForARetryBeyondItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := scripted(t, Options{}, []string{"a"}, func(*http.Request) (*http.Response, error) { return reply(429, "", "Retry-After", "600"), nil })
		began := time.Now()
		if p, ok := putOne(t.Context(), c).(*Problem); !ok || p.RetryAfter != 10*time.Minute || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), p)
		}
	})
}

// The balancer gives the first connection to a frozen node.
func TestOneURLGetsNoProbesButLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		c := scriptedWithProbes(t, Options{}, []string{"balancer"}, func(r *http.Request) (*http.Response, error) {
			if requests++; requests == 1 {
				return nil, hang(r.Context())
			}
			return reply(204, ""), nil
		})
		if took := timed(t, func() error { return putOne(t.Context(), c) }); took > 8*time.Second || requests != 2 {
			t.Errorf("%d requests in %v", requests, took)
		}
	})
}

func TestLimitsLeaveRoomForHonestWork(t *testing.T) {
	// trickle answers with a space at each pause, and then with a document.
	trickle := func(spaces int, pause time.Duration) script {
		return func(r *http.Request) (*http.Response, error) {
			resp := reply(200, "")
			resp.Body = io.NopCloser(readerFunc(func(b []byte) (int, error) {
				if spaces--; spaces < 0 {
					return copy(b, `{"status":200}`), io.EOF
				}
				return copy(b, " "), sleep(r.Context(), pause)
			}))
			return resp, nil
		}
	}
	get := url.Values{"timeout": {"1m"}, "wait": {"5m"}}
	for name, c := range map[string]struct {
		r        request
		serve    script
		attempts int
	}{
		"wait and timeout":        {request{method: "GET", path: "/kv/b/k", query: get, repeat: true}, after(6 * time.Minute), 1},
		"a large value":           {request{method: "PUT", path: "/kv/b/k", body: make([]byte, 4<<20), repeat: true}, after(time.Minute), 1},
		"a long answer":           {request{method: "GET", path: "/kv/b/k", repeat: true}, trickle(100, 4*time.Second), 1},
		"slow lines of a batch":   {request{method: "POST", path: pathBatch, query: url.Values{"timeout": {"20s"}}, repeat: true}, trickle(3, 20*time.Second), 1},
		"a change":                {request{method: "POST", path: "/cluster/cancel"}, after(time.Minute), 1},
		"a higher default, later": {request{method: "GET", path: "/kv/b/k", repeat: true}, after(10 * time.Second), 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{serve: c.serve}
			_, err := f.client(t, Options{}).do(t.Context(), &c.r)
			if hosts, _ := f.take(); err != nil || len(hosts) != c.attempts {
				t.Errorf("%s: %d attempts, error %v", name, len(hosts), err)
			}
		})
	}
}

func TestAConnectionThatNeverOpenedHasDoneNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{serve: func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "a" {
				httptrace.ContextClientTrace(r.Context()).GetConn("a:80")
				return nil, hang(r.Context())
			}
			return problem(412, OutcomeNone)(r)
		}}
		err := putOne(t.Context(), f.client(t, Options{Sticky: true}))
		if !errors.Is(err, ErrPrecondition) || errors.Is(err, ErrOutcomeUnknown) || f.requests[1].URL.RawQuery != "" {
			t.Errorf("%v, from %v", err, f.requests[1].URL)
		}
	})
}

// The node reads nothing until the client has given up. It must then find the connection reset, and not a whole request.
func TestAnAbandonedRequestIsNotDeliveredLater(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := New([]string{l.Addr().String()}, Options{Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	k := &call{c: c, r: &request{method: http.MethodPut, path: "/kv/b/k", body: []byte("v")}}
	attempt := &attempt{nodes: c.nodes, node: c.nodes.all[0], r: k.r, limits: limits{first: time.Hour}}
	traced := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { attempt.expire() }})
	if _, err := attempt.run(traced, func(ctx context.Context) (*answer, error) { return k.send(ctx, attempt) }); !errors.Is(err, errLate) {
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err == nil {
		defer conn.Close()
		_, err = io.ReadAll(conn)
	}
	if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.ECONNABORTED) {
		t.Errorf("the node reads %v", err)
	}
}

func BenchmarkPut(b *testing.B) {
	node := script(func(*http.Request) (*http.Response, error) { return reply(204, ""), nil })
	c, err := New([]string{"a", "b", "c"}, Options{HTTPClient: &http.Client{Transport: node}})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if err := putOne(b.Context(), c); err != nil {
			b.Fatal(err)
		}
	}
}
