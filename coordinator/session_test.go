package coordinator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// reader is a client with a session, and what the session promises it.
type reader struct {
	w       *world
	session session.Session
	off     bool                           // it sends no session
	must    map[string]map[vclock.Dot]bool // by key: what it has written or was shown
	context map[string]vclock.Context      // of the latest read, so that siblings do not pile up
	behind  int                            // answers that lack some of it and do not say so
	reads   int
	doubts  int // answers that say that they may lack something
}

func keyOf(key string) uint64 { return session.KeyOf(vclock.Scope{Bucket: "b", Key: key}) }

func (c *reader) saw(key string, o vclock.Object) {
	if c.must[key] == nil {
		c.must[key] = map[vclock.Dot]bool{}
	}
	for _, s := range o.Siblings {
		c.must[key][s.Dot] = true
	}
}

func (c *reader) get(n *testNode, key string) {
	req := GetRequest{Bucket: "b", Key: key, R: 1, Sloppy: true}
	if !c.off {
		req.Seen, req.Hears = c.session.Of(keyOf(key)), max(c.session.Hears, session.One)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	got, err := n.c.Get(ctx, req)
	if err != nil {
		return
	}
	if c.reads++; got.Degraded {
		c.doubts++
	} else {
		for dot := range c.must[key] {
			if !got.Object.Context.Covers(dot) {
				c.behind++
			}
		}
	}
	c.saw(key, got.Object)
	c.context[key] = got.Object.Answer(0, false).Context
	c.session = c.session.With(c.session.After(session.Answer{
		Key: keyOf(key), Object: got.Object, Late: got.Late, Read: true, Degraded: got.Degraded,
	}))
}

func (c *reader) put(n *testNode, key string, i int) {
	id := vclock.WriteID{Key: [16]byte{byte(i), byte(i >> 8), 1}}
	write, w := value(fmt.Sprint(i)), 1+i%2
	if i%7 == 0 {
		w = 3
	}
	write.ID, write.Context = id, c.context[key]
	res, err := c.w.put(n, PutRequest{Key: key, Write: write, HasContext: !write.Context.IsZero(), W: w, Sloppy: true})
	if err != nil {
		return
	}
	for _, s := range res.Object.Siblings {
		if s.ID == id {
			own := vclock.Object{Siblings: []vclock.Sibling{s}}
			c.saw(key, own)
			c.session = c.session.With(c.session.After(session.Answer{Key: keyOf(key), Object: own, Late: res.Late}))
		}
	}
}

// run has one client write and read with w=1 and r=1 through any node, while nodes go down and messages are late or lost.
func (c *reader) run(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	c.w, c.must, c.context = newWorld(t, 5), map[string]map[vclock.Dot]bool{}, map[string]vclock.Context{}
	c.session = session.Session{}
	defer c.w.close()
	dice := rand.New(rand.NewPCG(seed, 2))
	c.w.setFault(func(_, _ int, endpoint string) *fault { // under the world's lock
		switch x := dice.IntN(20); {
		case endpoint != EndpointMerge && endpoint != EndpointHint:
			return nil
		case x < 6:
			return &fault{Delay: time.Duration(dice.IntN(5000)) * time.Millisecond}
		case x < 8:
			return &fault{Lost: true}
		}
		return nil
	})
	keys, steps := 2, 100 // few names, or so many that the session hears more replicas
	if seed%3 == 0 {
		keys, steps = 80, 400
	}
	var down []*testNode
	for i := range steps {
		n, key := c.w.nodes[r.IntN(5)], fmt.Sprintf("k%d", r.IntN(keys))
		switch x := r.IntN(20); {
		case x == 0 && len(down) < 3 && !slices.Contains(down, n):
			down = append(down, n)
			c.w.setDown(n, true)
		case x < 3 && len(down) > 0:
			c.w.setDown(down[0], false)
			down = down[1:]
		case slices.Contains(down, n):
		case x < 9:
			c.put(n, key, i+1)
		default:
			c.get(n, key)
		}
		time.Sleep(time.Duration(r.IntN(50)) * time.Millisecond)
	}
}

func TestSessionsReadWhatTheyHaveSeen(t *testing.T) {
	with, without, seeds := reader{}, reader{off: true}, tier.Share(96)
	for seed := range tier.AllSeeds(seeds) {
		synctest.Test(t, func(t *testing.T) { with.run(t, seed) })
		if with.behind > 0 {
			t.Fatalf("seed %d: an answer lacks what the client has seen, and does not say so", seed)
		}
		synctest.Test(t, func(t *testing.T) { without.run(t, seed) })
	}
	if without.behind < seeds || with.reads < without.reads/2 {
		t.Errorf("without sessions %d answers of %d are behind: the test shows nothing; with them %d reads", without.behind, without.reads, with.reads)
	}
	if with.doubts > with.reads/5 {
		t.Errorf("%d answers of %d are degraded: others that knew more were not asked", with.doubts, with.reads)
	}
	t.Logf("%d reads, %d degraded, none behind; without sessions %d of %d", with.reads, with.doubts, without.behind, without.reads)
}

func newReader(w *world) *reader {
	return &reader{w: w, must: map[string]map[vclock.Dot]bool{}, context: map[string]vclock.Context{}}
}

// oneHolds is a world in which only the first primary has what the client has written.
func oneHolds(t *testing.T) (w *world, own []*testNode, c *reader) {
	w = newWorld(t, 5)
	w.setFault(func(_, _ int, endpoint string) *fault {
		if endpoint == EndpointMerge {
			return &fault{Lost: true}
		}
		return nil
	})
	own, _ = w.primaries("k")
	c = newReader(w)
	c.put(own[0], "k", 2)
	return w, own, c
}

func TestASessionAsksOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own, c := oneHolds(t)
		defer w.close()
		c.get(own[2], "k")
		if c.reads != 1 || c.doubts > 0 || len(c.context["k"].Vector) != 1 {
			t.Errorf("%d reads, %d degraded, seen %v", c.reads, c.doubts, c.context["k"])
		}
	})
}

// A session that hears all replicas has no names. The one that holds its write is down, and a hint is no replica.
func TestAHintIsNoReplicaToASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own, c := oneHolds(t)
		defer w.close()
		w.setDown(own[0], true)
		newReader(w).put(own[1], "k", 3) // a fallback keeps a hint
		c.session = session.Session{Hears: session.All}
		if c.get(own[1], "k"); c.reads != 1 || c.behind > 0 {
			t.Errorf("%d reads, %d behind", c.reads, c.behind)
		}
	})
}

// A node without a copy asks in the same message whether all primaries hold what it reads. Nodes of earlier releases refuse that question.
func TestASessionNeedsNoNameForWhatAllHold(t *testing.T) {
	for older, late := range map[bool]int{false: 0, true: 2} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 5)
			w.older = older
			own, other := w.primaries("k")
			if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
				t.Fatal(err)
			}
			for n, want := range map[*testNode]int{own[1]: 0, other: late} {
				got, err := n.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 1, Hears: session.One})
				if err != nil || got.Late != want {
					t.Errorf("older nodes: %v. Node %d says that %d primaries may lack the value, want %d; %v", older, n.index, got.Late, want, err)
				}
			}
		})
	}
}

// All primaries were down when the client wrote. They are back, and the only copy is a hint.
func TestASessionFindsItsWriteInAHint(t *testing.T) {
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
		c.get(own[0], "k")
		if c.reads != 1 || c.behind > 0 || c.doubts > 0 || len(c.context["k"].Vector) != 1 {
			t.Errorf("%d reads, %d behind, %d degraded, seen %v", c.reads, c.behind, c.doubts, c.context["k"])
		}
	})
}
