package strong

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
)

func TestRoundTrips(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		first, second, outsider := w.nodes[0], w.nodes[1], w.nodes[3]
		absent := put("x")
		absent.Match = &register.Versions{List: []uint64{1}}
		for _, step := range []struct {
			name  string
			at    *node
			op    register.Op
			trips int
		}{
			{"read of an absent key", second, get, 1},
			{"first write", first, put("1"), 2},
			{"read", second, get, 1},
			{"read at a node without a copy", outsider, get, 1},
			{"write by the last coordinator", first, put("2"), 1},
			{"forwarded write", second, add("a"), 2},
			{"repeated write", first, add("a"), 1},
			{"failed condition", first, absent, 1},
			{"delete", first, register.Op{Kind: register.Delete}, 1},
			{"write of a value that expires", first, lock(time.Minute), 2},
			{"read of that value", second, get, 1},
		} {
			time.Sleep(time.Second)
			began := time.Now()
			if _, err := step.at.try(step.op); err != nil && !errors.Is(err, register.ErrMismatch) {
				t.Fatalf("%s: %v", step.name, err)
			}
			if trips := int(time.Since(began) / (2 * hop)); trips != step.trips {
				t.Errorf("%s took %d round trips, want %d", step.name, trips, step.trips)
			}
		}
		if reads := w.count(register.Reading); reads != 7 {
			t.Errorf("6 reads sent %d messages, want one each, and two from the node without a copy", reads)
		}
	})
}

func TestOnePrepareServesABlock(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		var last uint64
		for range 600 {
			res := w.nodes[0].must(add(""))
			if res.Version <= last || res.Fence != 256 {
				t.Fatalf("version %d after %d, fence %d", res.Version, last, res.Fence)
			}
			last = res.Version
		}
		if prepares := w.count(register.Preparing) / 2; prepares != 3 {
			t.Errorf("600 writes took %d prepares, want 3", prepares)
		}
	})
}

func TestMinorityIsRefusedAtOnce(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		a.must(put("1"))
		w.set(func() { a.down = true })
		c.must(put("2"))
		c.shows("2")
		w.set(func() { b.down = true })
		began := time.Now()
		for _, op := range []register.Op{get, put("3")} {
			e := c.fails(op, peer.CauseUnavailable, false)
			var down []string
			for _, r := range e.Replicas {
				if r.Outcome == peer.WordDown {
					down = append(down, r.Name)
				}
			}
			if want := []string{fmt.Sprint("n", a.id[0]), fmt.Sprint("n", b.id[0])}; !slices.Equal(down, want) || e.Required != 2 || e.N != 3 {
				t.Errorf("%+v, want %v down", e, want)
			}
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the refusals took %v", took)
		}
	})
}

func TestLostPrepareLeavesNoDoubt(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.meddleWith(func(message) peernet.Fault { return answerLost })
		w.nodes[0].fails(put("1"), peer.CauseUnavailable, false)
		w.meddleWith(nil)
		time.Sleep(5 * time.Second)
		w.nodes[1].shows("")
	})
}

func loseAnswersOfAccepts(m message) peernet.Fault {
	if m.is(register.Accepting) {
		return answerLost
	}
	return delivered
}

func TestRetryFindsOutAnUnknownOutcome(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.meddleWith(loseAnswersOfAccepts)
		w.nodes[0].fails(add("order"), peer.CauseUnavailable, true)
		w.meddleWith(nil)
		time.Sleep(5 * time.Second)
		if res := w.nodes[1].must(add("order").AsRetry()); !res.Repeated || res.Number != 1 {
			t.Errorf("the retry got %+v", res)
		}
		w.nodes[2].shows("1")
	})
}

// The first coordinator applies a write, and its answer is lost. Before the next primary gets the write, others push its note out.
func TestForwardedWriteGoesOnOnlyAsRetry(t *testing.T) {
	for _, between := range []int{0, 64} {
		inWorld(t, 4, func(w *world) {
			a, b, outsider := w.nodes[0], w.nodes[1], w.nodes[3]
			w.meddleWith(func(m message) peernet.Fault {
				if m.from == outsider && m.to == a {
					return answerLost
				}
				if m.from == outsider && m.to == b && m.endpoint == EndpointConduct {
					return peernet.Fault{Hold: func() {
						for i := range between {
							a.must(add(strconv.Itoa(i)))
						}
					}}
				}
				return delivered
			})
			if between == 0 {
				outsider.must(add("order"))
			} else {
				outsider.fails(add("order"), peer.CauseUnavailable, true)
				b.fails(add("order").AsRetry(), peer.CauseForgotten, true)
			}
			b.shows(strconv.Itoa(between + 1))
		})
	}
}

// The key's notes are full, and the first coordinator fails. Only the client knows a version that is late enough.
func TestClientMayRetryWhatTheNextPrimaryCannotTell(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		a, outsider := w.nodes[0], w.nodes[3]
		var seen Result
		for i := range 64 {
			seen = outsider.must(add(strconv.Itoa(i)))
		}
		w.meddleWith(func(m message) peernet.Fault {
			if m.to == a {
				return lost
			}
			return delivered
		})
		op := add("order")
		outsider.fails(op, peer.CauseUnavailable, true) // clients give up after Forgotten
		op.Retry, op.Since = true, seen.Version
		outsider.must(op)
		outsider.shows("65")
	})
}

func TestForwardedWriteWithoutKeyIsNotSentAgain(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.meddleWith(func(m message) peernet.Fault {
			if m.endpoint == EndpointConduct {
				return answerLost
			}
			return delivered
		})
		w.nodes[1].fails(add(""), peer.CauseUnavailable, true)
		w.nodes[2].shows("1")
	})
}

func TestCoordinatorWithoutMajorityIsPassedOver(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.meddleWith(func(m message) peernet.Fault {
			if m.from == w.nodes[0] {
				return lost
			}
			return delivered
		})
		if res := w.nodes[2].must(put("1")); res.Coordinator != w.nodes[1].id {
			t.Errorf("conducted by %v", res.Coordinator)
		}
	})
}

func TestStoppingCoordinatorIsPassedOver(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.meddleWith(func(m message) peernet.Fault {
			if m.to == w.nodes[0] {
				return turnedAway
			}
			return delivered
		})
		w.nodes[2].must(put("1"))
		if under, begun := w.nodes[1].Load(); under != 0 || begun == 0 {
			t.Errorf("the load of the coordinator is %d, %d", under, begun)
		}
	})
}

func TestRivalsCountEveryAddOnce(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		var clients sync.WaitGroup
		for i, n := range w.nodes {
			clients.Go(func() {
				for j := range 20 {
					if _, failure := n.conduct(context.Background(), &Request{Bucket: "b", Key: "k", Op: add(fmt.Sprint(i, "-", j))}); failure != nil {
						t.Error(failure)
					}
				}
			})
		}
		clients.Wait()
		w.nodes[0].shows("60")
	})
}

// The accept of a write that its client gave up is still on its way when the next write begins.
func TestBallotIsUsedOnce(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a := w.nodes[0]
		a.must(put("1"))
		w.set(func() { a.full = true }) // its own copy keeps the remembered ballot
		w.meddleWith(func(m message) peernet.Fault {
			if m.is(register.Accepting) && m.call.ballot == 257 {
				return peernet.Fault{Delay: 50 * hop} // so the first accept arrives before the next one
			}
			return delivered
		})
		ctx, cancel := context.WithTimeout(context.Background(), 5*hop)
		defer cancel()
		if _, err := a.Do(ctx, Request{Bucket: "b", Key: "k", Op: put("given up")}); err == nil {
			t.Fatal("the write was answered")
		}
		a.must(put("2"))
		time.Sleep(time.Second)
		w.nodes[1].shows("2")
	})
}

func TestRivalEmptiesTheRememberedBallots(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		a.must(put("1"))
		other := a.ballots.idOf("b", "other")
		a.ballots.put(other, 256)
		w.set(func() { a.down = true })
		b.must(put("2"))
		w.set(func() { a.down = false })
		a.fails(put("3"), peer.CauseForgotten, true) // its accept left before it knew of the rival
		if a.ballots.take(other) != 0 {
			t.Error("the ballot of another key is still remembered")
		}
		a.must(put("4"))
	})
}

func TestOneReadAnswersThoseThatWaited(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a := w.nodes[0]
		var clients sync.WaitGroup
		clients.Go(func() { a.must(put("1")) })
		time.Sleep(hop)
		for range 10 {
			clients.Go(func() {
				if res, failure := a.conduct(context.Background(), &Request{Bucket: "b", Key: "k"}); failure != nil || string(res.Value) != "1" {
					t.Errorf("read %q, %v", res.Value, failure)
				}
			})
		}
		clients.Wait()
		if reads := w.count(register.Reading); reads != 1 {
			t.Errorf("%d reads were sent", reads)
		}
	})
}

// A read that began earlier may show a value which was overwritten before this one arrived.
func TestReadIsNotAnsweredByAnEarlierOne(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		a.must(put("1"))
		read := func() string {
			res, _ := a.conduct(context.Background(), &Request{Bucket: "b", Key: "k"})
			return string(res.Value)
		}
		var early sync.WaitGroup
		w.set(func() {})
		early.Go(func() { read() })
		time.Sleep(hop + hop/2) // both votes are given
		w.locked(func() {
			var p register.Proposer
			p.Op = put("2")
			newer := p.Propose(512, register.Found{}).Object
			b.held.Object, w.nodes[2].held.Object = newer, newer
		})
		if got := read(); got != "2" {
			t.Errorf("read %q", got)
		}
		early.Wait()
	})
}

func TestSlowPrimaryHoldsUpNothing(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a := w.nodes[0]
		w.meddleWith(func(m message) peernet.Fault {
			if m.to == w.nodes[1] {
				return peernet.Fault{Delay: 5 * time.Second}
			}
			return delivered
		})
		began := time.Now()
		a.shows("")
		a.must(put("1"))
		a.shows("1")
		if took := time.Since(began); took > minPatience+10*hop {
			t.Errorf("took %v", took)
		}
	})
}

func TestFullDisks(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a := w.nodes[0]
		a.must(lock(time.Hour))
		w.set(func() { a.full, w.nodes[1].full, w.nodes[2].full = true, true, true })
		a.fails(put("2"), peer.CauseFull, false)
		prepares := w.count(register.Preparing)
		a.fails(put("3"), peer.CauseFull, false)
		if w.count(register.Preparing) != prepares {
			t.Error("the second value was prepared")
		}
		a.shows("mine") // needs an accept, after the first value's prepare
		a.must(register.Op{Kind: register.Delete})
		w.set(func() { a.full, w.nodes[1].full, w.nodes[2].full = false, false, false })
		time.Sleep(peer.FullPause)
		a.must(put("4"))
		a.must(put("5"))
	})
}

func TestTraceShowsEachPhaseOfEachPrimary(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		w.meddleWith(func(m message) peernet.Fault {
			if m.to == w.nodes[2] {
				return peernet.Fault{Delay: 5 * hop}
			}
			return delivered
		})
		trace := peer.NewTrace()
		if _, err := w.nodes[3].Do(context.Background(), Request{Bucket: "b", Key: "k", Op: put("1"), Trace: trace}); err != nil {
			t.Fatal(err)
		}
		steps := make([][]string, 4)
		for _, e := range trace.Events() {
			i := slices.Index(w.nodes, w.node(e.Node))
			steps[i] = append(steps[i], strings.TrimSpace(e.Kind+" "+e.Detail))
		}
		voted := []string{"prepare ballot 256", "vote prepare: promise 256, ballot 0", "accept ballot 256", "vote accept: promise 256, ballot 256"}
		for i, want := range [][]string{append([]string{"forward"}, voted...), voted, {voted[0], voted[2]}, {"result a majority has voted"}} {
			if !slices.Equal(steps[i], want) {
				t.Errorf("node %d: %q, want %q", i, steps[i], want)
			}
		}
	})
}
