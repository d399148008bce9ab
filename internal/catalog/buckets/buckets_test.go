package buckets

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/dunlindb/dunlin/internal/proof/testnet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

var errDisk = errors.New("the disk fails")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a registry among others.
type node struct {
	*Registry
	hlc   vclock.HLC
	ahead int64    // of its clock, in milliseconds
	holds []string // buckets of which it has keys
}

// world is several nodes.
type world struct {
	*testnet.Network
	t     testing.TB
	nodes []*node
}

func newWorld(t testing.TB, n int) *world {
	w := &world{Network: testnet.New(n), t: t}
	for i := range n {
		w.nodes = append(w.nodes, &node{})
		w.restart(i + 1)
	}
	return w
}

func (w *world) node(i int) *node { return w.nodes[i-1] }

func (w *world) restart(i int) {
	w.t.Helper()
	n, d := w.node(i), w.Deps(i)
	var err error
	n.Registry, err = New(Deps{
		Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Members: d.Members, Log: d.Log,
		Holding: func() []string { return n.holds },
		Stamp:   func() vclock.Stamp { return n.hlc.Next(time.Now().UnixMilli() + n.ahead) },
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.Serve(i, n.Handlers())
}

// take has the i-th node take in records as from a peer.
func (w *world) take(i int, records ...record) (err error) {
	for _, r := range records {
		_, failed := w.node(i).Handlers()["buckets.put"](w.t.Context(), testnet.ID(99), r.Bytes())
		err = errors.Join(err, failed)
	}
	return err
}

// agreed reports whether all nodes hold the same.
func (w *world) agreed() bool {
	for _, n := range w.nodes {
		if !maps.Equal(n.All(), w.node(1).All()) {
			return false
		}
	}
	return true
}

func (n *node) set(t testing.TB, bucket string, p Patch) []ring.NodeID {
	t.Helper()
	missing, err := n.Set(t.Context(), bucket, p)
	if err != nil {
		t.Fatal(err)
	}
	return missing
}

func TestSetReachesAll(t *testing.T) {
	w := newWorld(t, 5)
	if missing := w.node(1).set(t, "b", Patch{R: new("2"), W: new("ALL"), Conflict: new(LWW), TTL: new(time.Hour)}); len(missing) != 0 {
		t.Errorf("missing %v", missing)
	}
	for i, n := range w.nodes {
		p := n.Get("b")
		if p.R != "2" || p.W != "all" || !p.LastWriteWins || p.Conflict() != LWW || p.TTL != time.Hour {
			t.Errorf("node %d: %+v", i+1, p)
		}
	}
	// Another node changes one property: the others stay.
	w.node(2).set(t, "b", Patch{R: new("")})
	if p := w.node(5).Get("b"); p.R != "" || p.W != "all" || !p.LastWriteWins {
		t.Errorf("%+v", p)
	}
	if p := w.node(3).Get("never"); p != (Properties{}) || p.Conflict() != Siblings {
		t.Errorf("a bucket without properties: %+v", p)
	}
	if !w.agreed() || !slices.Equal(w.node(4).Names(), []string{"b"}) {
		t.Error("the nodes do not agree")
	}
}

func TestATypeIsMissingAtMembersThatAreCutOff(t *testing.T) {
	w := newWorld(t, 4)
	w.Cut(true, 3, 4)
	for _, name := range []string{"counter", "counter", "", ""} {
		if missing := w.node(1).set(t, "b", Patch{Type: &name}); !slices.Equal(missing, []ring.NodeID{{3}, {4}}) {
			t.Errorf("type %q: missing %v", name, missing)
		}
	}
	if missing := w.node(1).set(t, "b", Patch{TTL: new(time.Hour)}); len(missing) > 0 {
		t.Errorf("ttl: missing %v", missing)
	}
	if missing, err := w.node(1).SetLive(t.Context(), "b", Patch{Type: new("")}); len(missing) > 0 || err != nil {
		t.Errorf("SetLive: missing %v, %v", missing, err)
	}
	w.Heal()
	if missing := w.node(1).set(t, "b", Patch{Type: new("set")}); len(missing) > 0 || w.node(4).Get("b").Type != "set" {
		t.Errorf("after the cut: missing %v, type %q", missing, w.node(4).Get("b").Type)
	}
}

func TestSetTellsWhoMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.Cut(false, 2)
		w.Hang(3)
		start := time.Now()
		missing := w.node(1).set(t, "b", Patch{R: new("1")})
		if !slices.Equal(missing, []ring.NodeID{{2}, {3}}) {
			t.Errorf("missing %v", missing)
		}
		if took := time.Since(start); took != 5*time.Second {
			t.Errorf("waited %s for a node that hangs, want 5s", took)
		}
		if w.node(4).Get("b").R != "1" {
			t.Error("a node that answers was not told")
		}
	})
}

func TestPullHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		for _, n := range w.nodes {
			n.Start()
		}
		w.Cut(false, 4)
		w.node(1).set(t, "one", Patch{R: new("1")})
		w.node(4).set(t, "four", Patch{W: new("1")})
		w.node(1).set(t, "both", Patch{TTL: new(time.Minute)})
		time.Sleep(time.Millisecond)
		w.node(4).set(t, "both", Patch{TTL: new(time.Hour)})
		time.Sleep(time.Minute)
		if w.agreed() {
			t.Fatal("agreed across a cut: the test tests nothing")
		}
		w.Heal()
		time.Sleep(2 * time.Minute)
		if !w.agreed() {
			t.Error("not agreed two minutes after the cut")
		}
		if p := w.node(2).Get("both"); p.TTL != time.Hour {
			t.Errorf("the newer change lost: %+v", p)
		}
		before := w.Calls("buckets.all")
		time.Sleep(time.Minute)
		if got := w.Calls("buckets.all"); got != before {
			t.Errorf("%d pages were sent between nodes that agree", got-before)
		}
		for _, n := range w.nodes {
			n.Close()
		}
	})
}

// What was set while a node was down is there soon after its start, not only at the next turn.
func TestFirstPullIsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.Cut(false, 2)
		w.node(1).set(t, "b", Patch{Conflict: new(LWW)})
		w.node(2).Start()
		defer w.node(2).Close()
		time.Sleep(150 * time.Millisecond)
		w.Heal()
		time.Sleep(400 * time.Millisecond)
		if p := w.node(2).Get("b"); !p.LastWriteWins {
			t.Errorf("400ms after a peer answers: %+v", p)
		}
	})
}

// A change made after another was seen is newer, also by a node whose clock is behind.
func TestSlowClock(t *testing.T) {
	w := newWorld(t, 2)
	w.node(1).ahead = time.Hour.Milliseconds()
	w.node(1).set(t, "b", Patch{R: new("1")})
	w.node(2).set(t, "b", Patch{R: new("2")})
	if got := w.node(1).Get("b").R; got != "2" || !w.agreed() {
		t.Errorf("r=%s", got)
	}
}

func TestVersionsOfOneStamp(t *testing.T) {
	low := record{"b", Properties{R: "1", Version: Version{Stamp: 7, Node: ring.NodeID{1}}}}
	high := record{"b", Properties{R: "2", Version: Version{Stamp: 7, Node: ring.NodeID{2}}}}
	for _, order := range [][]record{{low, high}, {high, low}, {high, high, low}} {
		w := newWorld(t, 1)
		if err := w.take(1, order...); err != nil {
			t.Fatal(err)
		}
		if got := w.node(1).Get("b"); got != high.Properties {
			t.Errorf("%v: %+v", order, got)
		}
	}
}

func TestRestart(t *testing.T) {
	w := newWorld(t, 1)
	n := w.node(1)
	n.set(t, "b", Patch{R: new("1"), TTL: new(time.Second)})
	n.set(t, "c", Patch{Conflict: new(LWW)})
	before := n.All()
	w.Disk(1).Data["other"] = []byte("of another package")
	w.restart(1)
	if after := n.All(); len(before) != 2 || !maps.Equal(before, after) {
		t.Errorf("%+v, want %+v", after, before)
	}
	// A damaged record keeps no node from starting, and is healed.
	w = newWorld(t, 2)
	w.node(1).set(t, "b", Patch{R: new("1")})
	w.Disk(2).Data[metaPrefix+"b"][3] ^= 0xff
	w.restart(2)
	if got := w.node(2).Sync(t.Context()); got != 1 || w.node(2).Get("b").R != "1" {
		t.Errorf("after a sync with %d peers: %+v", got, w.node(2).Get("b"))
	}
	w.Disk(2).Err = errDisk
	if _, err := New(w.node(2).deps); !errors.Is(err, errDisk) {
		t.Errorf("a disk that cannot be read: %v", err)
	}
}

func TestSyncFromThoseThatAnswer(t *testing.T) {
	w := newWorld(t, 4)
	w.Cut(false, 4)
	w.node(1).set(t, "b", Patch{R: new("1")})
	w.Cut(false, 2)
	if got := w.node(4).Sync(t.Context()); got != 2 || w.node(4).Get("b").R != "1" {
		t.Errorf("%d answered, %+v", got, w.node(4).Get("b"))
	}
}

// stored has the i-th node start with so many buckets more.
func (w *world) stored(i, from, to int) {
	for ; from < to; from++ {
		r := record{fmt.Sprintf("b%05d", from), Properties{R: "1", Version: Version{Stamp: vclock.Stamp(from + 1), Node: ring.NodeID{1}}}}
		w.Disk(i).Data[metaPrefix+r.bucket] = r.Bytes()
	}
	w.restart(i)
}

func TestPages(t *testing.T) {
	w := newWorld(t, 2)
	w.stored(1, 0, 2500)
	if w.node(2).Sync(t.Context()) != 1 || !w.agreed() || len(w.node(2).Names()) != 2500 {
		t.Errorf("%d of 2500 came", len(w.node(2).Names()))
	}
	if got := w.Calls("buckets.all"); got != 3 {
		t.Errorf("%d pages", got)
	}
}

func TestBounds(t *testing.T) {
	w := newWorld(t, 2)
	n := w.node(1)
	w.stored(1, 0, MaxBuckets-1)
	n.set(t, "last", Patch{})
	if _, err := n.Set(t.Context(), "more", Patch{}); !errors.Is(err, ErrTooMany) {
		t.Errorf("bucket %d: %v", MaxBuckets+1, err)
	}
	n.set(t, "last", Patch{R: new("1")}) // known ones can be changed
	// What peers hold is taken in beyond that, so that two sides of a cut converge, but not without end.
	w.stored(2, MaxBuckets, maxKnown)
	if got := n.Sync(t.Context()); got != 1 || len(n.Names()) != maxKnown {
		t.Errorf("%d from a peer", len(n.Names()))
	}
	w.stored(2, maxKnown, maxKnown+10)
	if got := n.Sync(t.Context()); got != 0 || len(n.Names()) != maxKnown {
		t.Errorf("%d from a peer that has too many", len(n.Names()))
	}
}

func TestSetRefuses(t *testing.T) {
	w := newWorld(t, 1)
	n := w.node(1)
	for name, c := range map[string]struct {
		bucket string
		patch  Patch
	}{
		"bucket":   {"", Patch{}},
		"bucket ":  {"a b", Patch{}},
		"bucket  ": {strings.Repeat("b", MaxName+1), Patch{}},
		"r":        {"b", Patch{R: new("0")}},
		"w":        {"b", Patch{W: new("17")}},
		"w ":       {"b", Patch{W: new("most")}},
		"conflict": {"b", Patch{Conflict: new("newest")}},
		"ttl":      {"b", Patch{TTL: new(-time.Second)}},
		"ttl ":     {"b", Patch{TTL: new(MaxTTL + 1)}},
	} {
		_, err := n.Set(t.Context(), c.bucket, c.patch)
		var invalid *InvalidError
		if !errors.Is(err, ErrInvalid) || !errors.As(err, &invalid) || invalid.Property != strings.TrimSpace(name) {
			t.Errorf("%s: %v", name, err)
		}
	}
	w.Disk(1).Err = errDisk
	if _, err := n.Set(t.Context(), "b", Patch{R: new("1")}); !errors.Is(err, errDisk) {
		t.Errorf("a disk that fails: %v", err)
	}
	if n.Get("b") != (Properties{}) || len(n.Names()) != 0 {
		t.Error("shown and not on disk")
	}
	if _, err := New(Deps{}); err == nil {
		t.Error("New without dependencies")
	}
}

// Readers never see half a change.
func TestReadersBesideWriters(t *testing.T) {
	w := newWorld(t, 1)
	n := w.node(1)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if p := n.Get("b"); p.R != p.W {
					t.Errorf("half a change: %+v", p)
					return
				}
			}
		})
	}
	for i := range 200 {
		s := fmt.Sprint(i%16 + 1)
		n.set(t, "b", Patch{R: &s, W: &s})
	}
	close(stop)
	wg.Wait()
}
