package coordinator

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/vclock"
)

// Three nodes have no fallback. One is down, one lacks what the client has written, and the third has it.
func TestASessionOfThreeNodesAsksOn(t *testing.T) {
	for _, sloppy := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			own, _ := w.primaries("k")
			w.setFault(func(_, to int, endpoint string) *fault {
				if endpoint == EndpointMerge && to == own[2].index {
					return &fault{Lost: true}
				}
				return nil
			})
			c := newReader(w)
			c.put(own[0], "k", 1)
			w.setDown(own[0], true)
			got, err := own[2].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: sloppy, Seen: c.session.Names})
			if err != nil || got.Degraded || len(values(got.Object)) != 1 {
				t.Errorf("sloppy=%v: %+v, %v", sloppy, got, err)
			}
		})
	}
}

// A session that has read many keys hears all replicas. While one of three nodes is down, it is answered, and told of the doubt.
func TestASessionOfThreeNodesIsAnsweredWhileOneIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		c := newReader(w)
		c.put(own[0], "k", 1)
		synctest.Wait()
		w.setDown(own[0], true)
		c.session = session.Session{Hears: session.All}
		if c.get(own[1], "k"); c.reads != 1 || c.doubts != 1 {
			t.Errorf("%d reads, %d degraded", c.reads, c.doubts)
		}
	})
}

// All primaries hold what the client has written, so that its session needs no name for it. All are down, and another client writes.
func TestAHintAloneIsNoWholeAnswerToASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		c := newReader(w)
		write := value("own")
		res, err := w.put(own[0], PutRequest{Key: "k", Write: write, W: 3})
		if err != nil || res.Late != 0 {
			t.Fatalf("%+v, %v", res, err)
		}
		c.saw("k", res.Object)
		for _, n := range own {
			w.setDown(n, true)
		}
		newReader(w).put(other, "k", 2)
		if c.get(other, "k"); c.behind > 0 {
			t.Errorf("%d reads, %d behind, %d degraded", c.reads, c.behind, c.doubts)
		}
	})
}

// Each of two primaries holds a value of its own. The client reads both, and both are deleted and reaped.
func TestASessionKnowsThatBothValuesAreReaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own, c := oneHolds(t)
		defer w.close()
		newReader(w).put(own[1], "k", 4)
		got, err := w.get(own[0], "k", 2)
		if err != nil || len(values(got.Object)) != 2 || got.Late != 2 {
			t.Fatalf("%+v, %v", got, err)
		}
		c.session = c.session.With(c.session.After(session.Answer{Key: keyOf("k"), Object: got.Object, Late: got.Late, Read: true}))
		time.Sleep(time.Minute) // the read's repair is over
		w.reap("k")
		if c.get(own[0], "k"); c.reads != 1 || c.doubts > 0 || len(c.session.Names) > 0 {
			t.Errorf("%d reads, %d degraded, names %v", c.reads, c.doubts, c.session.Names)
		}
	})
}

// A session's read looks at this node's own copy, and asks the others, since no copy knows what the client has seen. Meanwhile the value is
// deleted and reaped. The read then looks at its own copy once more, and its repair must not pass for one of after the reaping.
func TestASessionsReadBringsNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		c := newReader(w)
		c.put(own[0], "k", 1)
		synctest.Wait()
		w.reap("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
			t.Fatal(err)
		}
		w.setFault(func(from, _ int, endpoint string) *fault {
			if from == own[0].index && endpoint == EndpointRead {
				return &fault{Delay: 300 * time.Millisecond}
			}
			return nil
		})
		go func() {
			time.Sleep(150 * time.Millisecond)
			if _, err := w.put(own[1], PutRequest{Key: "k", Write: vclock.Write{Deleted: true}, W: 3}); err != nil {
				t.Error(err)
			}
			w.reap("k")
		}()
		if c.get(own[0], "k"); c.reads != 1 {
			t.Fatal("the read failed: the test shows nothing")
		}
		time.Sleep(time.Minute)
		for _, n := range own {
			if v := n.values("k"); len(v) > 0 {
				t.Errorf("node %d holds the deleted %q again", n.index, v)
			}
		}
	})
}

// reap removes a key from all stores and hints, in a new round.
func (w *world) reap(key string) {
	for _, n := range w.nodes {
		n.mu.Lock()
		n.rounds[n.key(key).Partition]++
		delete(n.records, n.key(key))
		for _, hints := range n.hints {
			delete(hints, n.key(key))
		}
		n.mu.Unlock()
	}
}

// Only hints held what the client has written. It was delivered, deleted and reaped since.
func TestASessionKnowsThatAHintIsReaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		c := newReader(w)
		for _, n := range own {
			w.setDown(n, true)
		}
		c.put(other, "k", 1)
		for _, n := range own {
			w.setDown(n, false)
		}
		w.reap("k")
		if c.get(own[0], "k"); c.reads != 1 || c.doubts > 0 || len(c.session.Names) > 0 {
			t.Errorf("%d reads, %d degraded, names %v", c.reads, c.doubts, c.session.Names)
		}
	})
}

// While members change, two primaries that stay hold what a session reads. One that comes was filled before, and lacks it.
func TestASessionCountsThePrimariesToCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChange(t)
		defer c.close()
		c.setFault(func(_, to int, endpoint string) *fault {
			if endpoint == EndpointMerge && to == c.gained.index {
				return &fault{Lost: true}
			}
			return nil
		})
		if _, err := c.put(c.stay[0], PutRequest{Key: c.key, Write: value("v"), W: 2}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		got, err := c.get(c.stay[0], c.key, 3)
		if err != nil || got.Late != 1 {
			t.Errorf("%d primaries may lack it, want 1; %v", got.Late, err)
		}
	})
}

// All primaries of a key are lost, and a write came since. When they are removed, the node that has the hints is a primary.
func TestASessionFindsTheHintsOfANewPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		defer w.close()
		w.know(w.live(1, w.ringOf(1, 0, 1, 2, 3, 4, 5)))
		lost, _ := w.primaries("k")
		var left []*testNode
		var places []int
		for i, n := range w.nodes {
			if slices.Contains(lost, n) {
				w.setDown(n, true)
			} else {
				left, places = append(left, n), append(places, i)
			}
		}
		w.setFault(func(from, _ int, _ string) *fault {
			if from == left[0].index {
				return &fault{Lost: true} // no other node has the write
			}
			return nil
		})
		c := newReader(w)
		c.put(left[0], "k", 2) // with w=1
		time.Sleep(10 * time.Second)
		w.setFault(nil)
		w.know(w.live(2, w.ringOf(2, places...)), left...)
		if c.get(left[1], "k"); c.reads != 1 || c.behind > 0 || c.doubts > 0 {
			t.Errorf("%d reads, %d behind, %d degraded", c.reads, c.behind, c.doubts)
		}
	})
}

// The members have changed, and the node that the client asks has not heard it: those that know more refuse it for now.
func TestASessionWaitsForTheNewLayout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChange(t)
		defer c.close()
		client := newReader(c.world)
		for i := 1; i <= 2; i++ { // the second value does not reach the node
			client.put(c.stay[0], c.key, i)
			synctest.Wait()
			c.loseWrites(c.gone)
		}
		moved := c.live(2, c.next)
		c.know(moved, c.stay...)
		go func() {
			time.Sleep(100 * time.Millisecond)
			c.know(moved, c.gone)
		}()
		got, err := c.gone.c.Get(t.Context(), GetRequest{Bucket: "b", Key: c.key, R: 1, Sloppy: true, Seen: client.session.Names})
		if err != nil || got.Degraded || len(values(got.Object)) != 2 {
			t.Errorf("%v, degraded: %v, %v", values(got.Object), got.Degraded, err)
		}
	})
}

// As before, but the key has a newer value, and the client reads with sloppy=false.
func TestAStrictReadOfASessionKnowsThatAHintIsReaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		c := newReader(w)
		for _, n := range own {
			w.setDown(n, true)
		}
		c.put(other, "k", 1)
		for _, n := range own {
			w.setDown(n, false)
		}
		w.reap("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("newer"), W: 3}); err != nil {
			t.Fatal(err)
		}
		for _, r := range []int{1, 2, 3} {
			got, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: r, Seen: c.session.Names, Hears: session.One})
			if err != nil || got.Degraded {
				t.Errorf("r=%d: degraded %v, %v", r, got.Degraded, err)
			}
		}
	})
}

// With sloppy=false, fallbacks are asked for what the session has seen, and still count for no primary.
func TestAHintIsNoReplicaToAStrictReadOfASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		c := newReader(w)
		for _, n := range own {
			w.setDown(n, true)
		}
		c.put(other, "k", 1)
		w.setDown(own[0], false)
		for r, found := range map[int]bool{1: true, 2: false} {
			got, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: r, Seen: c.session.Names, Hears: session.One})
			if (err == nil) != found || found && (got.Degraded || len(values(got.Object)) != 1) {
				t.Errorf("r=%d with one primary alive: %v, degraded %v, %v", r, values(got.Object), got.Degraded, err)
			}
		}
	})
}

// One of three replicas answers pings, and no reads: its disk hangs. A session that wishes to hear it does without it, and is told of the
// doubt; so does one that has seen what only that replica holds.
func TestASessionDoesWithoutAReplicaThatHangs(t *testing.T) {
	for _, hears := range []session.Hears{session.One, session.All} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			own, _ := w.primaries("k")
			if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
				t.Fatal(err)
			}
			w.setFault(func(from, to int, endpoint string) *fault {
				if to == own[2].index && endpoint == EndpointRead || from == own[2].index && endpoint == EndpointMerge {
					return &fault{Lost: true}
				}
				return nil
			})
			c := newReader(w)
			if c.put(own[2], "k", 2); hears == session.All {
				c.session = session.Session{Hears: hears}
			}
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			got, err := own[0].c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: true, Seen: c.session.Names, Hears: hears})
			if waited := time.Since(began); err != nil || !got.Degraded || waited > maxPatience {
				t.Errorf("hears %d: degraded %v after %s, %v", hears, got.Degraded, waited, err)
			}
		})
	}
}

// readsHang loses the reads at one node, and answers those at others after a delay.
func (w *world) readsHang(hangs *testNode, delay time.Duration) {
	w.setFault(func(_, to int, endpoint string) *fault {
		switch {
		case endpoint != EndpointRead:
			return nil
		case to == hangs.index:
			return &fault{Lost: true}
		}
		return &fault{Delay: delay}
	})
}

// A session wishes to hear all replicas. One hangs, and the second one that the client has asked for is slower than the wish is old.
func TestASessionDoesWithoutAReplicaThatHangsWhileAnotherIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
			t.Fatal(err)
		}
		w.readsHang(own[2], maxPatience+100*time.Millisecond)
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		got, err := own[0].c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true, Hears: session.All})
		if waited := time.Since(began); err != nil || !got.Degraded || waited >= 5*time.Second {
			t.Errorf("degraded %v after %s, %v", got.Degraded, waited, err)
		}
	})
}
