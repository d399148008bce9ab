package peernet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

var a, b, c = ring.NodeID{1}, ring.NodeID{2}, ring.NodeID{3}

func serving(h peer.Handler, f Fault) *Network {
	return New(Options{Handler: func(Call) peer.Handler { return h }, Fault: func(Call) Fault { return f }})
}

func TestFaults(t *testing.T) {
	const limit = 10 * time.Second
	expired := context.DeadlineExceeded
	for name, tc := range map[string]struct {
		fault    Fault
		err      error
		took     time.Duration
		arrivals []int // seconds
	}{
		"none":        {Fault{}, nil, 0, []int{0}},
		"down":        {Fault{Down: true}, ErrDown, 0, nil},
		"slow error":  {Fault{Err: ErrBroken, Delay: time.Second, AnswerDelay: time.Second}, ErrBroken, 2 * time.Second, nil},
		"lost":        {Fault{Lost: true}, expired, limit, nil},
		"slow":        {Fault{Delay: time.Second, AnswerDelay: 2 * time.Second}, nil, 3 * time.Second, []int{1}},
		"held":        {Fault{Hold: func() { time.Sleep(time.Minute) }}, expired, limit, []int{60}},
		"answer lost": {Fault{AnswerLost: true}, expired, limit, []int{0}},
		"broken":      {Fault{Broken: true}, ErrBroken, 0, []int{0}},
		"doubled":     {Fault{Twice: true, Again: time.Minute}, nil, 0, []int{0, 0, 60}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := time.Now()
				var arrivals []int
				n := serving(func(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
					if arrivals = append(arrivals, int(time.Since(begin)/time.Second)); from != a || string(body) != "ask" {
						t.Errorf("%q from %v", body, from)
					}
					clear(body)
					return []byte("answer"), nil
				}, tc.fault)
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				answer, err := n.Caller(a).Call(ctx, b, "e", []byte("ask"))
				if took := time.Since(begin); !errors.Is(err, tc.err) || took != tc.took || (err == nil) != (string(answer) == "answer") {
					t.Errorf("%q, %v after %v; want %v after %v", answer, err, took, tc.err, tc.took)
				}
				if n.Close(); !slices.Equal(arrivals, tc.arrivals) || n.Calls("e") != 1 {
					t.Errorf("%d calls arrived at %v, want one at %v", n.Calls("e"), arrivals, tc.arrivals)
				}
			})
		})
	}
}

func TestACutHasTwoSides(t *testing.T) {
	n := serving(func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, nil }, Fault{})
	defer n.Close()
	reaches := func(from, to ring.NodeID) bool {
		_, err := n.Caller(from).Call(t.Context(), to, "e", nil)
		return err == nil
	}
	if n.Cut(a, b); !reaches(a, b) || reaches(a, c) || reaches(c, b) {
		t.Error("the cut is not between a, b and c")
	}
	if n.Cut(); !reaches(a, c) {
		t.Error("the cut has not ended")
	}
}

func TestErrorsAreThoseOfATransport(t *testing.T) {
	refusal := peer.Refuse(peer.CodeFull, "full")
	n := serving(func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, refusal }, Fault{})
	_, err := n.Caller(a).Call(t.Context(), b, "e", nil)
	if peer.CodeOf(err) != peer.CodeFull || err.Error() != "full" || errors.Is(err, refusal) {
		t.Errorf("a refusal arrives as %#v", err)
	}
	if _, err := serving(nil, Fault{}).Caller(a).Call(t.Context(), b, "e", nil); !peer.Older(err) {
		t.Errorf("without a handler: %v", err)
	}
	if !peer.NotSent(ErrDown) || !peer.Overloaded(ErrStopping) || peer.NotSent(ErrBroken) || peer.Overloaded(ErrBroken) {
		t.Error("package peer classifies the errors wrongly")
	}
}

func TestCancelReachesTheHandlerUnlessItIsLost(t *testing.T) {
	for lost, want := range map[bool]time.Duration{false: time.Second, true: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			n := serving(func(ctx context.Context, _ ring.NodeID, _ []byte) ([]byte, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}, Fault{CancelLost: lost})
			begin := time.Now()
			var ended sync.WaitGroup
			ended.Add(1)
			time.AfterFunc(time.Second, n.Caller(a).CallAsync(b, "e", nil, time.Minute, func([]byte, error) { ended.Done() }))
			if ended.Wait(); time.Since(begin) != time.Second {
				t.Errorf("the call ended after %v", time.Since(begin))
			}
			if n.Close(); time.Since(begin) != want {
				t.Errorf("lost %v: the handler ended after %v, want %v", lost, time.Since(begin), want)
			}
		})
	}
}
