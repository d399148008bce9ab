package watch

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

var key = Key{Bucket: "b", Key: "k"}

// version is a state of the key.
type version struct{ n, expiry int64 }

func (v version) Expiry() int64 { return v.expiry }

// world is four nodes. All but asked are primaries of the key.
type world struct {
	t         *testing.T
	nodes     map[ring.NodeID]*Service
	primaries []*Service
	asked     *Service
	older     atomic.Bool // no node knows the endpoints
	rumours   atomic.Bool // gossip holds all nodes for dead
	current   atomic.Int64
	reads     atomic.Int64
}

// link carries the calls of one node.
type link struct {
	w    *world
	from ring.NodeID
}

func (l link) CallAsync(to ring.NodeID, endpoint string, body []byte, _ time.Duration, done func([]byte, error)) func() {
	if l.w.older.Load() {
		done(nil, errors.New("no such endpoint"))
	} else {
		done(l.w.nodes[to].Handlers()[endpoint](context.Background(), l.from, body))
	}
	return func() {}
}

func inWorld(t *testing.T, test func(*testing.T, *world)) { inWorldOf(t, fourNodes(t), test) }

func inWorldOf(t *testing.T, e *ring.Epochs, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, nodes: map[ring.NodeID]*Service{}}
		for _, m := range e.Members() {
			epochs := func() *ring.Epochs { return e }
			peers := peer.NewDetector(peer.Options{Self: m.ID, Epochs: epochs, Alive: func(ring.NodeID) bool { return !w.rumours.Load() }})
			defer peers.Close()
			s, err := New(Deps{
				Self: m.ID, Peers: link{w, m.ID}, Epochs: epochs, Alive: peers.Alive,
				MaxWaiters: 100, Registry: prometheus.NewRegistry(),
			})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if w.nodes[m.ID] = s; e.Holds(e.Partition(key.Bucket, key.Key), m.ID) {
				w.primaries = append(w.primaries, s)
			} else {
				w.asked = s
			}
		}
		test(t, w)
	})
}

func fourNodes(t *testing.T, more ...ring.Member) *ring.Epochs {
	l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 64, N: 3, Members: more}
	for i := range 4 {
		l.Members = append(l.Members, ring.Member{ID: ring.NodeID{byte(i + 1)}, Name: fmt.Sprint("n", i), Weight: 1})
	}
	r, err := ring.New(l, l.N)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ring.NewEpochs([]*ring.Ring{r}, r.Epoch(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func (w *world) write() {
	w.current.Add(1)
	for _, s := range w.primaries {
		s.Changed(key)
	}
}

func (w *world) read(context.Context) State {
	w.reads.Add(1)
	return version{n: w.current.Load()}
}

// request waits for another version than seen.
func (w *world) request(seen int64) Request {
	return Request{Key: key, Replicas: 2, Read: w.read, News: func(s State) bool { return s.(version).n != seen }}
}

// want waits for at most a minute, and checks the result and the time.
func (w *world) want(s *Service, req Request, want State, after time.Duration) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	if got, err := s.Wait(ctx, req); got != want || err != nil || time.Since(began) != after {
		w.t.Errorf("%v, %v after %s; want %v after %s", got, err, time.Since(began), want, after)
	}
}

func TestAChangeEndsTheWaitAtOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i, s := range []*Service{w.asked, w.primaries[0]} {
			time.AfterFunc(42*time.Second, w.write) // several lives of a watch
			w.want(s, w.request(int64(i)), version{n: int64(i + 1)}, 42*time.Second)
		}
	})
}

// During a cut, far nodes spread that the near ones are dead.
func TestNearPrimariesAreAskedWhateverGossipSays(t *testing.T) {
	inWorldOf(t, fourNodes(t, ring.Member{ID: ring.NodeID{9}, Name: "far", Weight: 1, Region: "far"}), func(t *testing.T, w *world) {
		w.rumours.Store(true)
		time.AfterFunc(time.Second, w.write)
		w.want(w.asked, w.request(0), version{n: 1}, time.Second)
	})
}

func TestWithoutWakesAChangeIsSeenByTheNextRead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.older.Store(true)
		time.AfterFunc(time.Second, w.write)
		w.want(w.asked, w.request(0), version{n: 1}, longestSleep)
	})
}

func TestAChangeDuringTheReadCounts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		req := w.request(0)
		req.Read = func(ctx context.Context) State {
			defer w.write()
			return w.read(ctx)
		}
		w.want(w.asked, req, version{n: 1}, shortestSleep)
	})
}

// A client that has version 1 must not be sent version 0 as news, by a read that was under way when it came.
func TestAWaiterGetsNoReadThatBeganBeforeIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		slow := w.request(0)
		slow.Read = func(ctx context.Context) State {
			defer time.Sleep(time.Second)
			return w.read(ctx)
		}
		go w.want(w.asked, slow, version{n: 1}, 2*time.Second+shortestSleep)
		synctest.Wait()
		w.write()
		w.want(w.asked, w.request(1), version{n: 1}, time.Minute)
	})
}

func TestExpiryEndsTheWait(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		at, req := time.Now().Add(7*time.Second), w.request(1)
		req.Read = func(context.Context) State {
			if time.Now().Before(at) {
				return version{1, at.UnixMilli()}
			}
			return version{}
		}
		w.want(w.asked, req, version{}, 7*time.Second)
	})
}

func TestWaitersShareReadsAndAreBounded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var waiters sync.WaitGroup
		for i := range 100 {
			req := w.request(0)
			req.Variant = i % 2
			waiters.Go(func() { w.want(w.asked, req, version{n: 1}, time.Second) })
		}
		time.Sleep(time.Second)
		if _, err := w.asked.Wait(t.Context(), w.request(0)); !errors.Is(err, ErrFull) {
			t.Errorf("one waiter too many: %v", err)
		}
		neighbour := w.request(-1)
		neighbour.Key.Bucket, neighbour.Read = "other", func(context.Context) State { return version{} }
		if _, err := w.asked.Wait(t.Context(), neighbour); err != nil {
			t.Errorf("a waiter of another bucket: %v", err)
		}
		before := w.reads.Load()
		w.current.Add(1)
		w.primaries[0].Changed(key)
		waiters.Wait()
		if after := w.reads.Load() - before; before > 4 || after != 2 {
			t.Errorf("two groups have read %d times before the change, and %d times after it", before, after)
		}
	})
}

func TestCloseEndsAllWaits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.AfterFunc(time.Second, w.asked.Close)
		w.want(w.asked, w.request(0), version{}, time.Second)
		w.want(w.asked, w.request(0), nil, 0)
	})
}

func TestNothingIsLeftAfterTheLastWaiter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.want(w.asked, w.request(0), version{}, time.Minute)
		synctest.Wait()
		reads := w.reads.Load()
		time.Sleep(2*watchLife + time.Second)
		if w.reads.Load() != reads || len(w.asked.groups) != 0 || w.asked.Waiters() != 0 {
			t.Error("the group lives on")
		}
		for _, s := range w.primaries {
			if s.watchers.active.Load() {
				t.Error("a watch lives on")
			}
		}
	})
}

func TestAllocationsOfAnUnwatchedChange(t *testing.T) {
	var s Service
	for range 2 {
		if n := testing.AllocsPerRun(100, func() { s.Changed(key) }); n != 0 {
			t.Errorf("%v allocations", n)
		}
		if err := s.watchers.add(Key{Bucket: "b", Key: "other"}, ring.NodeID{1}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnEntryWakesTheFollowersOfItsPrefixes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		member, reads := w.primaries[0], map[string]*atomic.Int64{"": {}, "a": {}, "a/1": {}, "a/2": {}, "a/1/x": {}}
		for prefix, n := range reads {
			k := Key{Bucket: "b", Prefix: prefix}
			go w.asked.Wait(t.Context(), Request{Key: k, News: func(State) bool { return false }, Read: func(context.Context) State {
				member.Add(k, w.asked.deps.Self)
				return version{n: n.Add(1)}
			}})
		}
		oldWake, _ := hex.DecodeString("9301a162a0") // release 0.4 names no prefix
		for _, c := range []struct {
			cause func()
			woken int
		}{
			{func() {}, 5},
			{func() { member.Logged("other", "a/1") }, 0},
			{func() { member.Logged("b", "c") }, 1},
			{func() { member.Logged("b", "a/1") }, 3},
			{func() { member.Logged("b", "") }, 5},
			{func() { _, _ = w.asked.Handlers()[endpointWake](t.Context(), ring.NodeID{}, oldWake) }, 5},
			{func() { time.Sleep(3 * watchLife) }, 5},
			{func() { member.Logged("b", "a/2") }, 3},
		} {
			c.cause()
			time.Sleep(2 * shortestSleep)
			woken := 0
			for _, n := range reads {
				woken += int(min(n.Swap(0), 1))
			}
			if woken != c.woken {
				t.Errorf("%d groups have read, want %d", woken, c.woken)
			}
		}
		w.asked.Close()
		time.Sleep(time.Minute) // the watches end
	})
}

func TestFormatOfAKey(t *testing.T) {
	if got := hex.EncodeToString(encodeKey(key)); got != "9301a162a16b" {
		t.Error(got)
	}
}

func FuzzDecodeKey(f *testing.F) {
	f.Add(encodeKey(key))
	f.Add(encodeKey(Key{Bucket: "b", Key: string(make([]byte, maxKey))}))
	f.Add(encodeKey(Key{Bucket: "b", Prefix: "p"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if k, _, err := decodeKey(b); err == nil && (k.Key == "" || k.Prefix == "") {
			if again, _, err := decodeKey(encodeKey(k)); again != k || err != nil {
				t.Errorf("%q became %q, %v", k, again, err)
			}
		}
	})
}
