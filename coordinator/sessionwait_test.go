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
	"github.com/dunlindb/dunlin/ring"
)

// A node joins. All primaries of a key are away when the client writes through the new node, which keeps the only hint. The primaries
// are back, and the one that the client asks has not heard of the join: all fallbacks that it knows say that they have no hint.
func TestASessionFindsTheHintOfAJoinerThatTheReaderHasNotHeardOf(t *testing.T) {
	for _, stale := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 5)
			defer w.close()
			old, next := w.ringOf(1, 0, 1, 2, 3), w.ringOf(2, 0, 1, 2, 3, 4)
			key := "a"
			for p := old.Partition("b", key); slices.ContainsFunc(old.Primaries(p), func(id ring.NodeID) bool { return !next.IsPrimary(p, id) }); p = old.Partition("b", key) {
				key += "a"
			}
			var own []*testNode
			for _, id := range old.Primaries(old.Partition("b", key)) {
				own = append(own, w.nodes[id[0]-1])
			}
			joiner := w.nodes[4]
			w.know(w.live(1, old, next))
			if stale {
				w.know(w.live(1, old), own[0])
			}
			for _, n := range w.nodes[:4] { // the joiner is cut off
				w.setDown(n, true)
			}
			c := newReader(w)
			c.put(joiner, key, 2) // with w=1
			synctest.Wait()
			if len(c.session.Names) != 1 || c.session.Names[0].Late != session.OnlyHints {
				t.Fatalf("names %v: the test shows nothing", c.session.Names)
			}
			for _, n := range w.nodes {
				w.setDown(n, false)
			}
			if c.get(own[0], key); c.behind > 0 || len(c.session.Names) != 1 {
				t.Errorf("stale view %v: %d reads, %d behind, %d degraded, names %v", stale, c.reads, c.behind, c.doubts, c.session.Names)
			}
		})
	}
}

// A replica tells its digest from memory, and its disk hangs when it is asked for the object. The session only wishes to hear it.
func TestASessionDoesWithoutAReplicaThatHangsAfterItsDigest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
			t.Fatal(err)
		}
		reads := 0
		w.setFault(func(_, to int, endpoint string) *fault {
			if to != own[2].index {
				return nil
			}
			if endpoint == EndpointRead {
				reads++
			}
			if endpoint == EndpointMerge || endpoint == EndpointRead && reads > 1 {
				return &fault{Lost: true}
			}
			return nil
		})
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v2"), W: 2}); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		got, err := other.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: true, Hears: session.All})
		if waited := time.Since(began); err != nil || !got.Degraded || waited > maxPatience {
			t.Errorf("degraded %v after %s, %v", got.Degraded, waited, err)
		}
	})
}

// One primary is down, so fallbacks are asked. One hangs, and the third answers after the read's patience has ended.
func TestASessionDoesWithoutAReplicaThatHangsAfterFallbacksWereAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
			t.Fatal(err)
		}
		w.setDown(own[1], true)
		w.readsHang(own[2], maxPatience+100*time.Millisecond)
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		got, err := other.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: true, Hears: session.All})
		if waited := time.Since(began); err != nil || !got.Degraded || waited >= 5*time.Second {
			t.Errorf("degraded %v after %s, %v", got.Degraded, waited, err)
		}
	})
}

// end lets the older epoch end: the primary that has lost the key drops it.
func (c *change) end() {
	c.know(c.live(2, c.next))
	c.gone.mu.Lock()
	defer c.gone.mu.Unlock()
	delete(c.gone.records, c.gone.key(c.key))
}

// A session's read begins by epoch 1 alone, and its messages are slow. Meanwhile epoch 2 settles, the new owner is filled, and a write
// is acknowledged that the new owner misses. The read finds it on all old primaries, and the session must keep its name all the same: then the change ends.
func TestASessionNamesWhatItReadWhileAChangeBegan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChange(t)
		defer c.close()
		c.know(c.live(1, c.old))
		var asked *testNode
		for _, m := range c.old.Members() {
			if n := c.nodes[m.ID[0]-1]; n != c.gone && !slices.Contains(c.stay, n) {
				asked = n
			}
		}
		c.setFault(func(from, to int, endpoint string) *fault {
			switch {
			case endpoint == EndpointRead && from == asked.index:
				return &fault{Delay: time.Second}
			case endpoint == EndpointMerge && to == c.gained.index:
				return &fault{Lost: true}
			}
			return nil
		})
		go func() {
			time.Sleep(900 * time.Millisecond)
			c.know(c.live(2, c.old, c.next))
			if _, err := c.write(c.stay[0], PutRequest{}); err != nil {
				t.Error(err)
			}
		}()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		got, err := asked.c.Get(ctx, GetRequest{Bucket: "b", Key: c.key, R: 3, Sloppy: true, Hears: session.One})
		if err != nil || len(values(got.Object)) != 1 {
			t.Fatalf("%+v, %v: the test shows nothing", got, err)
		}
		client := newReader(c.world)
		client.saw(c.key, got.Object)
		client.session = client.session.With(client.session.After(session.Answer{Key: keyOf(c.key), Object: got.Object, Late: got.Late, Read: true}))
		c.end()
		if client.get(c.gained, c.key); client.behind > 0 {
			t.Errorf("late %d; %d reads, %d behind, %d degraded", got.Late, client.reads, client.behind, client.doubts)
		}
	})
}

// All nodes are well and know the one epoch. The session names a write that only hints held, and that was reaped since.
func TestASessionWaitsForNoEpochThatNobodyKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		began := time.Now()
		seen := []session.Name{{Key: keyOf("k"), Actor: 1, Counter: 1, Late: session.OnlyHints}}
		_, err := own[0].c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: true, Seen: seen, Hears: session.One})
		if waited := time.Since(began); err != nil || waited > 100*time.Millisecond {
			t.Errorf("%v after %s", err, waited)
		}
	})
}

// With n=1, the owner of a key is away when a session writes: the holder has the only copy, as a hint. A join moves the key. The session
// reads through the holder by epoch 1, and the old owner is slow. The holder is the last to say sync_ack, so epoch 1 ends there first.
// It gives the hint to the new owner alone. The read then finds no hint anywhere, and must not go by the old owner.
func TestASessionFindsAHintThatIsMovedAsTheReadsEpochEnds(t *testing.T) {
	for _, ends := range []bool{false, true} {
		t.Run(fmt.Sprint("ends=", ends), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 4)
				defer w.close()
				single := func(r *ring.Ring) *ring.Ring {
					l := r.Layout()
					l.N = 1
					r, err := ring.New(l, 1)
					if err != nil {
						t.Fatal(err)
					}
					return r
				}
				old, next := single(w.ringOf(1, 0, 1, 2)), single(w.ringOf(2, 0, 1, 2, 3))
				key := "a"
				for !next.IsPrimary(old.Partition("b", key), w.nodes[3].id) {
					key += "a"
				}
				walk := old.Walk(old.Partition("b", key))
				owner, holder, gainer := w.nodes[walk[0][0]-1], w.nodes[walk[1][0]-1], w.nodes[3]
				w.know(w.live(1, old))
				w.setDown(owner, true)
				c := newReader(w)
				c.put(holder, key, 2) // with w=1
				synctest.Wait()
				if len(c.session.Names) != 1 || c.session.Names[0].Late != session.OnlyHints {
					t.Fatalf("names %v: the test shows nothing", c.session.Names)
				}
				w.setDown(owner, false)
				both := w.live(2, old, next)
				synced, err := both.ReadBy(2)
				if err != nil {
					t.Fatal(err)
				}
				w.know(synced)
				w.know(both, holder)
				w.setFault(func(_, to int, endpoint string) *fault {
					if to == owner.index && endpoint == EndpointRead {
						return &fault{Delay: 100 * time.Millisecond}
					}
					return nil
				})
				go func() {
					if !ends {
						return
					}
					time.Sleep(50 * time.Millisecond)
					w.know(w.live(2, next), holder)
					holder.mu.Lock()
					hint := holder.hints[owner.id][holder.key(key)]
					holder.mu.Unlock()
					if _, err := gainer.Merge(t.Context(), gainer.key(key), hint, replica.MergeOptions{}); err != nil {
						t.Error(err)
					}
					holder.mu.Lock()
					clear(holder.hints)
					holder.mu.Unlock()
				}()
				if c.get(holder, key); c.reads != 1 || c.behind > 0 {
					t.Errorf("%d reads, %d behind, %d degraded, names %v", c.reads, c.behind, c.doubts, c.session.Names)
				}
			})
		})
	}
}

// A listing may come to go by a lower n than its client has counted with. A quorum of that is too few for what the client's session has seen.
func TestAListingHearsAtLeastWhatItsSessionNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		w.setDown(own[2], true)
		req := ListRequest{Bucket: "b", Limit: 10, R: quorum.Majority}
		if _, err := own[0].c.List(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		req.AtLeast = 4
		if _, err := own[0].c.List(t.Context(), req); quorumError(t, err).Required != 3 {
			t.Errorf("with two of three replicas: %v", err)
		}
	})
}

// n goes from 5 to 3, and the three that stay are filled. A session writes with w=1; the first, fourth and fifth replica store it, so
// Late is 2, and its listing needs 3 replicas: a quorum of 5. The listing gathers by n=5. Reads then go by n=3, and the read that
// judges the key must hear more than a quorum of 3.
func TestASessionsListingJudgesAKeyByAsManyAsItNeeds(t *testing.T) {
	for _, switches := range []bool{false, true} {
		t.Run(fmt.Sprint("switches=", switches), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 5)
				defer w.close()
				was, is := w.bucketRing(2, 5), w.bucketRing(3, 3)
				both := w.live(3, was, is)
				w.know(both)
				walk := is.Walk(both.Partition("b", "k"))
				node := func(i int) *testNode { return w.nodes[walk[i][0]-1] }
				w.setFault(func(_, to int, endpoint string) *fault {
					if endpoint == EndpointMerge && (to == node(1).index || to == node(2).index) {
						return &fault{Lost: true}
					}
					return nil
				})
				node(0).commit = 10 * time.Millisecond // the others answer first
				res, err := w.put(node(0), PutRequest{Key: "k", Write: value("v"), W: 1})
				if err != nil || res.Late != 2 {
					t.Fatalf("late %d, %v: the test shows nothing", res.Late, err)
				}
				w.setFault(func(_, to int, endpoint string) *fault {
					switch {
					case endpoint == EndpointList && to == node(2).index:
						return &fault{Delay: 10 * time.Millisecond}
					case endpoint == EndpointList && to == node(3).index:
						return &fault{Delay: 20 * time.Millisecond}
					case endpoint == EndpointList && to == node(4).index, endpoint == EndpointRead && to == node(0).index:
						return &fault{Delay: 500 * time.Millisecond}
					}
					return nil
				})
				if switches {
					synced, err := both.ReadBy(3)
					if err != nil {
						t.Fatal(err)
					}
					time.AfterFunc(5*time.Millisecond, func() { w.know(synced) })
				}
				// As api.collect asks for r=quorum, n=5 and a name with Late 2.
				page, err := node(1).c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: quorum.Majority, AtLeast: res.Late + 1})
				if err == nil && !slices.Contains(page.Keys, "k") {
					t.Errorf("the listing lacks the session's key: %v", page.Keys)
				}
			})
		})
	}
}
