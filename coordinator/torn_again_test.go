package coordinator

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/vclock"
)

func (n *testNode) enter(key string, round uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rounds[n.key(key).Partition] = round
}

// A missed the delete of v, which B and C acknowledged, and has an older blind delete that they lack. They are a round ahead of it.
// So a read of A and B seems torn; A's disk is full. In one try B is slow: A has room again, the replicas become equal, and the key is reaped.
func TestAReadThatIsTornAgainShowsNoDeletedValue(t *testing.T) {
	for _, slow := range []int{1, 2} {
		t.Run(fmt.Sprint("try=", slow), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				a, b := own[0], own[1]
				k := a.key("k")
				first, err := w.put(a, PutRequest{Key: "k", Write: value("v"), W: 3})
				if err != nil {
					t.Fatal(err)
				}
				w.setFault(func(from, to int, endpoint string) *fault {
					if from == a.index || to == a.index {
						return &fault{Down: true}
					}
					return nil
				})
				if _, err := w.put(a, PutRequest{Key: "k", Write: vclock.Write{Deleted: true}, HasContext: true, W: 1}); err != nil {
					t.Fatal(err)
				}
				del := vclock.Write{Deleted: true, Context: first.Object.Answer(0, false).Context}
				if _, err := w.put(b, PutRequest{Key: "k", Write: del, HasContext: true, W: 2}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.setFault(nil)
				time.Sleep(time.Minute)
				for _, n := range own[1:] { // for another key of the slice
					n.mu.Lock()
					n.rounds[k.Partition] = 1
					n.mu.Unlock()
				}
				a.mu.Lock()
				a.full = replica.ErrFull // so that no read repairs it
				a.mu.Unlock()
				reads, until := 0, time.Time{}
				w.setFault(func(_, _ int, endpoint string) *fault {
					if endpoint != EndpointRead {
						return nil
					}
					if reads++; reads == slow {
						until = time.Now().Add(time.Second)
					}
					return &fault{Delay: max(0, time.Until(until))}
				})
				time.AfterFunc(500*time.Millisecond, func() {
					for _, n := range own {
						n.mu.Lock()
						n.rounds[k.Partition], n.full = 2, nil
						delete(n.records, k)
						n.mu.Unlock()
					}
				})
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				got, err := a.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 2})
				if reads < slow {
					t.Fatalf("%d reads, %v: the test shows nothing", reads, err)
				}
				if err == nil && len(values(got.Object)) > 0 {
					t.Errorf("r=2 shows %v, deleted with w=2 a minute ago; degraded %v", values(got.Object), got.Degraded)
				}
			})
		})
	}
}

// Nothing fails. A and C have acknowledged a write, and its message to B takes 20 ms. A round begins for another key of the slice: B enters it
// 10 ms before A and C. Reads and listings through A in these 10 ms must be answered as at any other time.
func TestARoundForAnotherKeyFailsNoRead(t *testing.T) {
	for _, how := range []string{"listing", "strict", "default", "r=3", "deleted"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				a, b, c := own[0], own[1], own[2]
				if _, err := w.put(a, PutRequest{Key: "k", Write: value("old"), W: 3}); err != nil {
					t.Fatal(err)
				}
				w.setFault(func(_, to int, endpoint string) *fault {
					switch {
					case endpoint == EndpointMerge && to == b.index:
						return &fault{Delay: 20 * time.Millisecond}
					case to == c.index:
						return &fault{Delay: 2 * time.Millisecond}
					}
					return &fault{Delay: 500 * time.Microsecond}
				})
				old, err := w.get(a, "k", 3) // also tells A that B is nearer
				if err != nil {
					t.Fatal(err)
				}
				write := value("v")
				if how == "deleted" {
					write = vclock.Write{Deleted: true}
				}
				write.Context = old.Object.Answer(0, false).Context
				if _, err := w.put(a, PutRequest{Key: "k", Write: write, HasContext: true, W: 2}); err != nil {
					t.Fatal(err)
				}
				b.enter("k", 1)
				time.AfterFunc(10*time.Millisecond, func() { a.enter("k", 1); c.enter("k", 1) })
				defer time.Sleep(time.Minute)
				if how == "listing" {
					page, err := a.c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: quorum.Majority})
					if err != nil || !slices.Contains(page.Keys, "k") {
						t.Errorf("%v, %v", page.Keys, err)
					}
					return
				}
				req := GetRequest{Bucket: "b", Key: "k", R: quorum.Majority, Sloppy: how != "strict"}
				if how == "r=3" {
					req.R = 3
				}
				if got, err := a.c.Get(t.Context(), req); err != nil || got.Degraded {
					t.Error(fmt.Sprint(values(got.Object), ", degraded ", got.Degraded, ", ", err))
				}
			})
		})
	}
}

// B has missed a write. The driver of a round for another key has B enter it, and is killed before C does. Read repair from C is refused for
// its round, so reads do not end this state.
func TestADriverThatIsKilledFailsNoListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		w.setFault(func(_, to int, endpoint string) *fault {
			if endpoint == EndpointMerge && to == b.index {
				return &fault{Lost: true}
			}
			return nil
		})
		if _, err := w.put(a, PutRequest{Key: "k", Write: value("v"), W: 2}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second)
		w.setFault(nil)
		b.enter("k", 1)
		w.setDown(a, true)
		for i := range 3 {
			if page, err := c.c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: quorum.Majority}); err != nil || len(page.Keys) != 1 {
				t.Errorf("listing %d: %v, %v", i+1, page.Keys, err)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

// B has restarted often, so the key's vector can be pruned. x replaces v on B and C; the message to A is lost. A is the first to enter a round for another
// key, so a read through A is torn. Its second try reads v at A, and its calls take 3 s. Meanwhile A gets x, and a round prunes the birth of v.
// B answers x without that birth. A's old context supplies it, so the try seems to know all that the first one knew.
func TestAReadThatIsTornByPruningShowsNoReplacedValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		k := a.key("k")
		var seen vclock.Context
		write := func(v string, acks int) {
			b.mu.Lock()
			b.incarnation += 10
			b.mu.Unlock()
			x := value(v)
			x.Context = seen
			res, err := w.put(b, PutRequest{Key: "k", Write: x, HasContext: true, W: acks})
			if err != nil {
				t.Fatal(err)
			}
			seen = res.Object.Answer(0, false).Context
			time.Sleep(time.Minute)
		}
		for range 24 {
			write("v", 3)
		}
		w.setFault(func(_, to int, _ string) *fault { return &fault{Lost: to == a.index} })
		write("x", 2)
		a.enter("k", 1)
		reads := 0
		w.setFault(func(_, _ int, endpoint string) *fault {
			if endpoint != EndpointRead {
				return nil
			}
			if reads++; reads == 2 || reads == 3 { // the second try, and its hedge
				return &fault{Delay: 3 * time.Second}
			}
			return nil
		})
		time.AfterFunc(100*time.Millisecond, func() {
			b.enter("k", 1)
			c.enter("k", 1)
			got, _ := b.Get(k)
			if _, err := a.Merge(context.Background(), k, got.Object, replica.MergeOptions{Round: got.Round}); err != nil {
				t.Error(err)
			}
		})
		time.AfterFunc(2*time.Second, func() {
			for _, n := range own {
				n.mu.Lock()
				r := n.records[k]
				before := len(r.Context)
				r.Object = r.Object.Pruned()
				if before < 24 || before-len(r.Context) < 12 {
					t.Errorf("%d entries, then %d: no candidate", before, len(r.Context))
				}
				n.records[k], n.rounds[k.Partition] = r, 2
				n.mu.Unlock()
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		got, err := a.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 2, PR: 2})
		time.Sleep(time.Minute)
		if v := values(got.Object); err != nil || !slices.Equal(v, []string{"x"}) {
			t.Errorf("pr=2 shows %q (%v, degraded %v); x replaced v with w=2 a minute before", v, err, got.Degraded)
		}
	})
}

// Nothing fails. B and C each coordinate a write whose messages take 100 ms, and A is the first to enter a round for another key. The tries of a read
// through A hear B, C and B, since the other one is slow each time. No try knows all that the one before knew, but the third knows all that the first did.
func TestWritesUnderWayFailNoTornRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		defer time.Sleep(time.Minute)
		own, _ := w.primaries("k")
		tries := 0
		w.setFault(func(_, to int, endpoint string) *fault {
			switch {
			case endpoint == EndpointMerge:
				return &fault{Delay: 100 * time.Millisecond}
			case endpoint == EndpointRead && to == own[1+tries%2].index:
				tries++
			case endpoint == EndpointRead:
				return &fault{Delay: 20 * time.Millisecond}
			}
			return nil
		})
		for _, n := range own[1:] {
			go func() { _, _ = w.put(n, PutRequest{Key: "k", Write: value("v")}) }()
		}
		synctest.Wait()
		own[0].enter("k", 1)
		if _, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true}); err != nil {
			t.Error(err)
		}
	})
}

// readWhileReaped reads k through the first of own. Calls of the first try take 100 ms, in which back returns. Those of the second take over a second,
// in which all primaries get what back holds, and the key is reaped.
func readWhileReaped(t *testing.T, w *world, own []*testNode, back *testNode, req GetRequest) (GetResult, error) {
	k, until := own[0].key("k"), time.Now().Add(1900*time.Millisecond)
	second := time.Now().Add(150 * time.Millisecond) // the first try has two round trips
	w.setFault(func(_, _ int, endpoint string) *fault {
		switch {
		case endpoint != EndpointRead:
			return nil
		case time.Now().Before(second):
			return &fault{Delay: 100 * time.Millisecond}
		}
		return &fault{Delay: max(0, time.Until(until))}
	})
	time.AfterFunc(50*time.Millisecond, func() { w.setDown(back, false) })
	time.AfterFunc(500*time.Millisecond, func() {
		for _, n := range w.nodes {
			n.enter("k", 1)
		}
		got, _ := back.Get(k)
		for _, n := range own {
			if _, err := n.Merge(context.Background(), k, got.Object, replica.MergeOptions{Round: 1, Heal: true}); err != nil {
				t.Error(err)
			}
			if now, _ := n.Get(k); now.Digest != got.Digest || len(values(now.Object)) > 0 {
				t.Error("the key cannot be reaped: the test shows nothing")
			}
		}
	})
	time.AfterFunc(1500*time.Millisecond, func() {
		for _, n := range w.nodes {
			n.mu.Lock()
			n.rounds[k.Partition] = 2
			delete(n.records, k)
			n.mu.Unlock()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	defer time.Sleep(time.Minute)
	return own[0].c.Get(ctx, req)
}

// v is on A and B. A session deletes it with w=1 on B, which is then cut off. C is a round ahead, for another key. The first try of the session's read
// hears A and C: it is torn, and degraded, since it has not met the delete. B is back. The second try reads v at A, and nothing at B and C, which
// have reaped the key meanwhile. It knows all that the first one knew. Without the round of C, the first try is the answer, and degraded.
func TestADegradedTryDoesNotExcuseATornReadOfASession(t *testing.T) {
	for _, ahead := range []bool{true, false} {
		t.Run(fmt.Sprint("ahead=", ahead), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				a, b, c := own[0], own[1], own[2]
				w.setFault(func(_, to int, _ string) *fault { return &fault{Down: to == c.index} })
				first, err := w.put(a, PutRequest{Key: "k", Write: value("v"), W: 2})
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.setFault(func(from, _ int, _ string) *fault { return &fault{Down: from == b.index} })
				del, err := w.put(b, PutRequest{Key: "k", Write: vclock.Write{Deleted: true, Context: first.Object.Answer(0, false).Context}, HasContext: true, W: 1})
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.setFault(nil)
				time.Sleep(time.Minute)
				var s session.Session
				s = s.With(s.After(session.Answer{Key: keyOf("k"), Object: del.Object, Late: del.Late, Read: true}))
				if len(s.Names) != 1 {
					t.Fatal("no name: the test shows nothing")
				}
				w.setDown(b, true)
				if ahead {
					c.enter("k", 1)
				}
				got, err := readWhileReaped(t, w, own, b, GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: true, Seen: s.Of(keyOf("k")), Hears: session.One})
				t.Log(values(got.Object), got.Acks, got.Degraded, err)
				if err == nil && !got.Degraded && len(values(got.Object)) > 0 {
					t.Errorf("the session is shown %q, which it has deleted; %d heard, not degraded", values(got.Object), got.Acks)
				}
			})
		})
	}
}

// A missed the delete of v, which B and C acknowledged. B's copy is damaged, and B is a round ahead. C is down. The first try is torn and degraded.
// C is back. The second try reads v at A, and nothing at another primary, which has reaped the key meanwhile. No hint has a part in it.
func TestADegradedTryDoesNotExcuseATornQuorumRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		own, _ := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		first, err := w.put(a, PutRequest{Key: "k", Write: value("v"), W: 3})
		if err != nil {
			t.Fatal(err)
		}
		w.setFault(func(_, to int, _ string) *fault { return &fault{Down: to == a.index} })
		if _, err := w.put(b, PutRequest{Key: "k", Write: vclock.Write{Deleted: true, Context: first.Object.Answer(0, false).Context}, HasContext: true, W: 2}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.setFault(nil)
		time.Sleep(time.Minute)
		b.mu.Lock()
		delete(b.records, b.key("k"))
		b.incomplete[b.key("k")] = true
		b.mu.Unlock()
		b.enter("k", 1)
		w.setDown(c, true)
		got, err := readWhileReaped(t, w, own, c, GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
		t.Log(values(got.Object), got.Acks, got.Degraded, err)
		if err == nil && !got.Degraded && len(values(got.Object)) > 0 {
			t.Errorf("r=2 shows %q, deleted with w=2 a minute ago; %d primaries heard, not degraded", values(got.Object), got.primaries)
		}
	})
}
