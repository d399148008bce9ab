package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// repeatableCalls has one call of each kind that the client may repeat.
var repeatableCalls = map[string]func(context.Context, *Client) error{
	"get": getOne,
	"put": putOne,
	"list": func(ctx context.Context, c *Client) error {
		_, err := c.Bucket("b").List(ctx, List{})
		return err
	},
	"batch": func(ctx context.Context, c *Client) error {
		results, err := c.Batch(ctx, []Op{{Op: "put", Bucket: "b", Key: "k"}}, Batch{})
		if err == nil && results[0].Problem != nil {
			return results[0].Problem
		}
		return err
	},
	"overview": func(ctx context.Context, c *Client) error {
		o, err := c.Overview(ctx)
		if err == nil && o.Endpoint == "http://a" {
			return errors.New("the faulty node has answered")
		}
		return err
	},
}

func TestAFaultBeforeTheStartCostsLittle(t *testing.T) {
	for _, x := range []fault{killed, frozen, cutOff, halfway} {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{}
			f.set(x, "a")
			for name, call := range repeatableCalls {
				if took := timed(t, func() error { return call(t.Context(), f.client(t, Options{Sticky: true, Tries: 1})) }); took > probeStagger {
					t.Errorf("%s, %s: took %v", x, name, took)
				}
			}
			timed(t, func() error {
				_, err := f.client(t, Options{Sticky: true}).Apply(t.Context(), Change{Action: "cancel"})
				return err
			})
			if hosts, _ := f.take(); strings.Contains(hosts, "a") {
				t.Errorf("%s: requests went to %s", x, hosts)
			}
		})
	}
}

func TestAFaultCostsOneCallEightSecondsAndLaterCallsNothing(t *testing.T) {
	for _, x := range faults {
		for name, call := range repeatableCalls {
			for _, opt := range []Options{{}, {FirstFirst: true}, {Sticky: true}} {
				synctest.Test(t, func(t *testing.T) {
					f := &fleet{}
					c := f.client(t, opt)
					for range 3 {
						timed(t, func() error { return putOne(t.Context(), c) })
					}
					time.Sleep(probeLimit)
					f.set(x, "a")
					if took := timed(t, func() error { return call(t.Context(), c) }); took > 8*time.Second {
						t.Errorf("%s, %s: the first call took %v", x, name, took)
					}
					for i := range 100 {
						if took := timed(t, func() error { return call(t.Context(), c) }); took > 0 {
							t.Fatalf("%s, %s: call %d took %v", x, name, i, took)
						}
						time.Sleep(250 * time.Millisecond)
					}
				})
			}
		}
	}
}

func TestAnAvoidedNodeIsProbedRarelyAndComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		f.set(frozen, "a")
		c := f.client(t, Options{})
		read := func(d time.Duration) (string, int) {
			for range d / (100 * time.Millisecond) {
				timed(t, func() error { return getOne(t.Context(), c) })
				time.Sleep(100 * time.Millisecond)
			}
			return f.take()
		}
		hosts, probes := read(time.Minute)
		if b, c := strings.Count(hosts, "b"), strings.Count(hosts, "c"); b+c != 600 || b < 290 || c < 290 || probes > 12+2*int(time.Minute/freshFor) {
			t.Errorf("b has got %d of %d reads, and c %d; %d probes", b, len(hosts), c, probes)
		}
		f.set(sound, "a")
		if hosts, _ := read(10 * time.Second); !strings.Contains(hosts, "a") {
			t.Errorf("reads went to %s", hosts)
		}
	})
}

func TestStickyStaysAndFirstFirstReturns(t *testing.T) {
	for want, opt := range map[string]Options{"b": {Sticky: true}, "a": {FirstFirst: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{}
			f.set(killed, "a")
			c := f.client(t, opt)
			for range 5 {
				timed(t, func() error { return getOne(t.Context(), c) })
				f.set(sound, "a")
				time.Sleep(time.Second)
			}
			if hosts, _ := f.take(); !strings.HasPrefix(hosts, "b") || !strings.HasSuffix(hosts, want) {
				t.Errorf("%+v: reads went to %s", opt, hosts)
			}
		})
	}
}

// No attempt lasts long enough to probe its node.
func TestCallsWithShortDeadlinesFindOutAboutASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		c := f.client(t, Options{FirstFirst: true})
		timed(t, func() error { return getOne(t.Context(), c) })
		time.Sleep(time.Second)
		f.set(frozen, "a")
		failures := 0
		for range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			if getOne(ctx, c) != nil {
				failures++
			}
			cancel()
			time.Sleep(100 * time.Millisecond)
		}
		if failures > 2 { // the second call begins before the probe is overdue
			t.Errorf("%d calls have failed", failures)
		}
	})
}

func TestWaitingReadsLeaveANodeThatFails(t *testing.T) {
	for _, x := range []fault{frozen, cutOff} {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{serve: func(r *http.Request) (*http.Response, error) {
				if r.URL.Host == "a" {
					return nil, hang(r.Context())
				}
				return reply(200, r.URL.Query().Get("wait")), nil
			}}
			c := f.client(t, Options{Sticky: true})
			time.AfterFunc(20*time.Second, func() { f.set(x, "a") })
			began := time.Now()
			together(1000, func() {
				o, err := c.Bucket("b").Get(t.Context(), "k", Read{Wait: time.Minute})
				if err != nil {
					t.Error(err)
				} else if wait, _ := time.ParseDuration(string(o.Siblings[0].Value)); wait < 35*time.Second || wait > 40*time.Second {
					t.Errorf("%s: the retry waits for %v, and not for the rest", x, wait)
				}
			})
			if hosts, probes := f.take(); time.Since(began) > 25*time.Second || len(hosts) != 2000 || probes > 15 {
				t.Errorf("%s: %d requests and %d probes in %v", x, len(hosts), probes, time.Since(began))
			}
		})
	}
}

func TestAnAbandonedWriteIsEndedAndThenRepeatedUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		f.serve = func(r *http.Request) (*http.Response, error) {
			if len(f.requests) > 1 && f.requests[1].Context().Err() == nil {
				t.Error("the first attempt is still open")
			}
			return reply(204, ""), nil
		}
		c := f.client(t, Options{Sticky: true})
		timed(t, func() error { return putOne(t.Context(), c) })
		f.set(frozen, "a")
		timed(t, func() error { return putOne(t.Context(), c) })
		first, second := f.requests[1], f.requests[2]
		if first.Header.Get(headerIdempotency) != second.Header.Get(headerIdempotency) || first.URL.RawQuery != "" || second.URL.RawQuery != "since=0" {
			t.Errorf("%v %v, and then %v %v", first.URL, first.Header, second.URL, second.Header)
		}
	})
}

func TestAChangeIsNotRepeatedAndEndsWithAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		f.serve = func(r *http.Request) (*http.Response, error) {
			f.set(frozen, "a")
			return nil, hang(r.Context())
		}
		began := time.Now()
		_, err := f.client(t, Options{Sticky: true}).Apply(t.Context(), Change{Action: "cancel"})
		hosts, _ := f.take()
		if !errors.Is(err, ErrOutcomeUnknown) || !strings.Contains(err.Error(), "http://a") || hosts != "a" || time.Since(began) > 8*time.Second {
			t.Errorf("requests to %s; after %v: %v", hosts, time.Since(began), err)
		}
	})
}

func TestAChangeThatOneNodeHoldsAloneIsRepeatedAtAnother(t *testing.T) {
	for missing, want := range map[string]string{"b, c": "ab", "c": "a"} {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{serve: func(r *http.Request) (*http.Response, error) { return reply(202, "{}", "Dunlin-Missing", missing), nil }}
			_, err := f.client(t, Options{Sticky: true}).Bucket("b").SetProperties(t.Context(), Properties{"ttl": "1h"})
			if hosts, _ := f.take(); err != nil || hosts != want {
				t.Errorf("%s missing: requests to %s, error %v", missing, hosts, err)
			}
		})
	}
}

func TestFailedLinesOfABatchAreSentToAnotherNode(t *testing.T) {
	const lost = `{"status":504,"problem":{"outcome":"indeterminate"}}`
	synctest.Test(t, func(t *testing.T) {
		var sent [][]string
		f := &fleet{serve: func(r *http.Request) (*http.Response, error) {
			body, _ := io.ReadAll(r.Body)
			if sent = append(sent, strings.Fields(string(body))); r.URL.Host == "a" {
				return reply(200, `{"status":204}`+lost+`{"status":413}{"status":404}`), nil
			}
			return reply(200, `{"status":204}{"status":200}`), nil
		}}
		ops := []Op{{Op: "put", Bucket: "b", Key: "x"}, {Op: "put", Bucket: "b", Key: "y"}, {Op: "put", Bucket: "b", Key: "z"}, {Op: "get", Bucket: "b", Key: "y"}}
		got, err := f.client(t, Options{Sticky: true}).Batch(t.Context(), ops, Batch{})
		if err != nil || got[0].Status != 204 || got[1].Status != 204 || got[2].Status != 413 || got[3].Status != 200 {
			t.Fatalf("%+v, error %v", got, err)
		}
		if len(sent[1]) != 2 || sent[1][0] != sent[0][1] || sent[1][1] != sent[0][3] || f.requests[1].URL.RawQuery != "since=0" || ops[1].IdempotencyKey != "" {
			t.Errorf("sent %q, the second to %v", sent, f.requests[1].URL)
		}
	})
}

// The survivor fails its probe, but can serve r=1 and w=1.
func TestWithoutAMajorityTheNodeThatAnswersServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := scriptedWithProbes(t, Options{}, []string{"a", "b", "c"}, func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Host != "c":
				return nil, hang(r.Context())
			case isProbe(r):
				return reply(503, ""), nil
			}
			return reply(204, ""), nil
		})
		if took := timed(t, func() error { return putOne(t.Context(), c) }); took > 2*time.Second {
			t.Errorf("the first write took %v", took)
		}
		for range 20 {
			if took := timed(t, func() error { return putOne(t.Context(), c) }); took > 0 {
				t.Fatalf("a later write took %v", took)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestWhenAllAreFrozenACallEndsAndNamesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{}
		f.set(frozen, "a", "b", "c")
		c, began := f.client(t, Options{}), time.Now()
		err := putOne(context.Background(), c)
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrOutcomeUnknown) || time.Since(began) != defaultDeadline {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		for _, host := range []string{"http://a", "http://b", "http://c"} {
			if !strings.Contains(err.Error(), host) {
				t.Errorf("%s is missing in: %v", host, err)
			}
		}
		f.set(sound, "a", "b", "c")
		for range 40 {
			timed(t, func() error { return putOne(t.Context(), c) })
			time.Sleep(250 * time.Millisecond)
		}
		if hosts, _ := f.take(); !strings.Contains(hosts[len(hosts)-5:], "abc") {
			t.Errorf("after the thaw, writes went to %s", hosts)
		}
	})
}
