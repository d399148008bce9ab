package budget

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func holding(b *Budget, client *Client, n int) *Claim {
	c := b.Claim(client)
	c.Set(n)
	return &c
}

// asking starts a Wait. The function that it returns reports whether the claim has its bytes.
func asking(ctx context.Context, b *Budget, n int) (granted func() bool) {
	done := make(chan struct{}, 1)
	go func() {
		if holding(b, nil, 0).Wait(ctx, n) == nil {
			done <- struct{}{}
		}
	}()
	synctest.Wait()
	return func() bool {
		synctest.Wait()
		return len(done) > 0
	}
}

func TestLargeClaimsKeepTheirOrderAndSmallOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		held := holding(b, nil, 10*mib)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		first, second, huge := asking(ctx, b, 6*mib), asking(t.Context(), b, mib), asking(t.Context(), b, 100*mib)
		if first() || second() || holding(b, nil, 0).TrySpare(mib) {
			t.Fatal("a claim has passed one that waits")
		}
		for i := range 5 {
			if got := holding(b, nil, 0).Try(small); got != (i < 4) {
				t.Errorf("small claim %d: %t", i, got)
			}
		}
		if !holding(b, nil, 0).Try(Tiny) {
			t.Error("a tiny claim must wait")
		}
		if cancel(); !second() || huge() {
			t.Errorf("after the first has left: %+v", b.Stats())
		}
		if held.Release(); !huge() {
			t.Error("a claim beyond the limit is not granted")
		}
	})
}

func TestSpareBytesLeaveHalf(t *testing.T) {
	b := New(16 * mib)
	alone := holding(b, nil, 0)
	if !alone.TrySpare(14*mib) || alone.TrySpare(15*mib) {
		t.Errorf("the only claim holds %d bytes", alone.Bytes())
	}
	alone.Set(mib)
	if c := holding(b, nil, 0); !c.TrySpare(7*mib) || c.TrySpare(8*mib) || !c.Try(8*mib) {
		t.Errorf("the claim holds %d bytes", c.Bytes())
	}
}

// The holders fill the budget, and then each of them needs more.
func TestHoldersThatNeedMoreGoOnOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				c := b.Claim(nil)
				defer c.Release()
				_ = c.Wait(t.Context(), mib)
				time.Sleep(time.Second)
				for _, n := range []int{4 * mib, 6 * mib} {
					ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
					if err := c.Extend(ctx, n); err != nil || b.Stats().Used > (14+6)*mib {
						t.Errorf("%v: %+v", err, b.Stats())
					}
					cancel()
					time.Sleep(time.Second)
				}
			})
		}
		if all.Wait(); b.Stats().Used != 0 {
			t.Errorf("%+v", b.Stats())
		}
	})
}

type idleConn struct{}

func (idleConn) Abort() {}

func TestOnlyTheLongestStallIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		stall := func(holds int) *Client {
			c := &Client{Conn: idleConn{}}
			holding(b, c, holds)
			c.Begin()
			time.Sleep(sweepEvery)
			return c
		}
		tiny, bursty, longest, later := stall(Tiny), stall(4*mib), stall(4*mib), stall(4*mib)
		bursty.End()
		bursty.Begin()
		asking(t.Context(), b, 4*mib)
		if time.Sleep(Patience / 2); b.Stats().Closed != 0 {
			t.Error("a short pause counts as a stall")
		}
		if time.Sleep(time.Minute); !longest.Closed() || b.Stats().Closed != 1 {
			t.Errorf("closed: %t %t %t %t", tiny.Closed(), bursty.Closed(), longest.Closed(), later.Closed())
		}
	})
}

func TestOwnersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		held, granted := holding(b, nil, 14*mib), make(chan *Claim)
		const arrivals = "aaaaabb"
		for _, owner := range arrivals {
			c := holding(b, nil, 0)
			c.SetOwner(string(owner))
			go func() {
				_ = c.Wait(t.Context(), 8*mib)
				granted <- c
			}()
			synctest.Wait()
		}
		order := ""
		for range arrivals {
			held.Release()
			held = <-granted
			order += held.Owner()
		}
		if order != "ababaaa" {
			t.Errorf("granted in the order %s", order)
		}
	})
}

func TestModestOwnersPassButStarveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		hog, huge := holding(b, nil, 16*mib), asking(t.Context(), b, 100*mib)
		passing := func(owners string) (passed string) {
			for _, owner := range owners {
				c := holding(b, nil, 1)
				if c.SetOwner(string(owner)); c.Try(mib) {
					passed += string(owner)
				} else {
					c.Release()
				}
			}
			return passed
		}
		if got := passing("aaabcd"); got != "aabc" {
			t.Errorf("passed: %s", got)
		}
		if hog.Set(7 * mib); passing("efg") != "" || huge() {
			t.Errorf("after the hog has shrunk: %+v", b.Stats())
		}
		if hog.Release(); !huge() {
			t.Errorf("the large claim still waits: %+v", b.Stats())
		}
	})
}
