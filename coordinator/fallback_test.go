package coordinator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/vclock"
)

func TestSilentPeerIsJudgedDownAndHinted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		w.setFault(func(_, to int, _ string) *fault {
			if to == own[1].index || to == own[2].index {
				return &fault{Lost: true}
			}
			return nil
		})
		start := time.Now()
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), Sloppy: true}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took < peer.SlowCall || took > 1900*time.Millisecond {
			t.Fatalf("took %v", took)
		}
		start = time.Now()
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("w"), Sloppy: true}); err != nil || time.Since(start) != 0 {
			t.Fatalf("%v after %v: a suspected peer must cost nothing", err, time.Since(start))
		}
		synctest.Wait()
		if w.hinted(own[1], "k") == 0 || w.hinted(own[2], "k") == 0 {
			t.Fatal("each of the two must have a hint")
		}
		_, err := w.put(own[0], PutRequest{Key: "k", Write: value("x")})
		if q := quorumError(t, err); q.Cause != peer.CauseUnavailable || q.Outcome != peer.None {
			t.Fatalf("strict: %+v", q)
		}
		w.setFault(nil)
		time.Sleep(5 * time.Second)
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("x"), W: 3}); err != nil {
			t.Fatalf("after the heal: %v", err)
		}
	})
}

func TestSlowPrimaryGetsNoStandIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		w.setFault(func(_, to int, endpoint string) *fault {
			if endpoint == EndpointMerge && (to == own[1].index || to == own[2].index) {
				return &fault{Lost: true}
			}
			return nil
		})
		_, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), Sloppy: true})
		if q := quorumError(t, err); q.Cause != peer.CauseTimeout || q.Acked != 1 {
			t.Fatalf("%+v", q)
		}
		if w.hinted(own[1], "k")+w.hinted(own[2], "k") != 0 {
			t.Fatal("hints for peers that are alive")
		}
	})
}

func TestPrimaryAndStandInCountOnce(t *testing.T) {
	w := newWorld(t, 5)
	walk := w.ring.Walk(0)
	c := newPutCore(quorum.Goal{W: 2}, walk[:3])
	c.addFailure(destination{node: walk[0]}, failure{word: peer.WordDown})
	c.setStandIn(0, 0, walk[3])
	c.addAck(destination{walk[3], walk[0]}, true)
	c.addAck(destination{node: walk[0]}, true) // late, but alive
	if acks, _ := c.acks(); acks != 1 || c.enough() {
		t.Fatal("one slot counted twice")
	}
	c.addAck(destination{node: walk[1]}, true)
	if !c.enough() {
		t.Fatal("two slots are acked")
	}
}

func TestWriteWithNoPrimaryAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("old"), W: 3}); err != nil {
			t.Fatal(err)
		}
		for _, n := range own {
			w.setDown(n, true)
		}
		var dots []vclock.Dot
		for _, v := range []string{"a", "b"} {
			res, err := w.put(other, PutRequest{Key: "k", Write: value(v), Sloppy: true})
			if err != nil || res.Acks != 2 {
				t.Fatalf("%+v, %v", res, err)
			}
			for _, s := range res.Object.Siblings {
				dots = append(dots, s.Dot)
			}
		}
		if dots[0].Actor == dots[len(dots)-1].Actor && dots[1].Actor == dots[2].Actor {
			t.Fatal("an actor was continued in a hint")
		}
		got, err := other.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
		if err != nil || len(values(got.Object)) != 2 || got.Acks != 2 {
			t.Fatalf("%v %+v, %v", values(got.Object), got, err)
		}
		_, err = other.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "never", R: 2, Sloppy: true})
		keyOwn, _ := w.primaries("never")
		alive := 0
		for _, n := range keyOwn {
			if !w.down[n.id] {
				alive++
			}
		}
		if alive < 2 && err == nil {
			t.Fatal("too few replicas said that there is nothing")
		}
		if _, err := w.put(other, PutRequest{Key: "k", Write: value("c"), Sloppy: true, PW: 1}); err == nil {
			t.Fatal("pw=1 with no primary alive")
		}
	})
}

func TestStaleRoundIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		p := own[0].key("k").Partition
		w.setFault(func(_, to int, endpoint string) *fault {
			if endpoint == EndpointMerge {
				// Both enter the round after the mint and before the replica write.
				for _, n := range own {
					n.mu.Lock()
					n.rounds[p] = 7
					n.mu.Unlock()
				}
			}
			return nil
		})
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
			t.Fatal(err)
		}
		merges := 0
		for _, c := range w.takeCalls() {
			if strings.HasSuffix(c, EndpointMerge) {
				merges++
			}
		}
		if merges < 3 {
			t.Fatalf("%d merges: nothing was refused", merges)
		}
	})
}

func TestNodeThatMissedARoundCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		p := own[0].key("k").Partition
		for _, n := range own[1:] {
			n.rounds[p] = 4
		}
		caught := 0
		own[0].c.deps.CatchUp = func(_ context.Context, partition int, round uint64) error {
			own[0].mu.Lock()
			defer own[0].mu.Unlock()
			caught++
			own[0].rounds[partition] = round
			return nil
		}
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil || caught == 0 {
			t.Fatalf("caught up %d times: %v", caught, err)
		}
	})
}

// A primary that falls silent when the client has its answer already gets its hint as soon as it is judged down, and not when the
// call to it ends.
func TestSilentPrimaryGetsAHintAfterTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		w.setFault(func(_, to int, _ string) *fault {
			if to == own[2].index {
				return &fault{Lost: true}
			}
			return nil
		})
		start := time.Now()
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), Sloppy: true}); err != nil || time.Since(start) != 0 {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		time.Sleep(1900 * time.Millisecond)
		if synctest.Wait(); w.hinted(own[2], "k") != 1 {
			t.Errorf("%d hints", w.hinted(own[2], "k"))
		}
	})
}

// Two primaries are down, and each of two fallbacks has a hint: one is of an older write. A read that counts the older one
// and asks no further misses what was acknowledged, for as long as the primary is away.
func TestAReadWaitsForEveryHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		walk := w.ring.Walk(own[0].key("k").Partition)
		older, newer := w.nodes[walk[3][0]-1], w.nodes[walk[4][0]-1]
		first, err := w.put(own[0], PutRequest{Key: "k", Write: value("old"), W: 3})
		if err != nil {
			t.Fatal(err)
		}
		write := value("new")
		write.Context = first.Object.Answer(0, false).Context
		if _, err := own[1].Mint(t.Context(), own[1].key("k"), write, func(Applied) {}); err != nil {
			t.Fatal(err)
		}
		for n, o := range map[*testNode]vclock.Object{older: first.Object, newer: own[1].records[own[1].key("k")].Object} {
			if _, err := (testHints{n}).Put(t.Context(), own[2].id, n.key("k"), o, 0); err != nil {
				t.Fatal(err)
			}
		}
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		req := GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true}
		for _, reader := range []*testNode{own[0], older, newer} {
			got, err := reader.c.Get(t.Context(), req)
			if err != nil || got.Degraded || !slices.Equal(values(got.Object), []string{"new"}) {
				t.Errorf("node %d reads %v, degraded: %v, %v", reader.index, values(got.Object), got.Degraded, err)
			}
		}
		newer.hintsLost = errors.New("bad sector") // it is alive, and cannot say what it holds
		if got, err := own[0].c.Get(t.Context(), req); err != nil || !got.Degraded {
			t.Errorf("%+v, %v: an older hint counts although nobody knows whether there is a newer one", got, err)
		}
	})
}

// As above, and the newer hint is with a node that began to join. Its join was taken back, and it has not handed the hint over yet.
func TestAReadWaitsForTheHintOfANodeThatNoLongerJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		defer w.close()
		before := w.ringOf(1, 0, 1, 2, 3, 4)
		w.know(w.live(1, before, w.ringOf(2, 0, 1, 2, 3, 4, 5), w.ringOf(3, 0, 1, 2, 3, 4)))
		k := w.nodes[0].key("k")
		var walk []*testNode
		for _, id := range before.Walk(k.Partition) {
			walk = append(walk, w.nodes[id[0]-1])
		}
		write := func(v string) vclock.Object {
			a, err := walk[1].Mint(t.Context(), k, value(v), func(Applied) {})
			if err != nil {
				t.Fatal(err)
			}
			return a.Object
		}
		older := write("old")
		if _, err := walk[0].Merge(t.Context(), k, older, replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
		for n, o := range map[*testNode]vclock.Object{walk[3]: older, w.nodes[5]: write("new")} {
			if _, err := (testHints{n}).Put(t.Context(), walk[2].id, k, o, 0); err != nil {
				t.Fatal(err)
			}
		}
		w.setDown(walk[1], true)
		w.setDown(walk[2], true)
		got, err := walk[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
		if err != nil || !slices.Contains(values(got.Object), "new") {
			t.Errorf("it reads %v, degraded: %v, %v", values(got.Object), got.Degraded, err)
		}
	})
}

// Two primaries are down, and fallbacks hold hints for both. What was written before is on the third one: it is alive, and slower
// than the fallbacks. As many hints as the read needs replicas say nothing of that write.
func TestAReadByHintsHearsEveryPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		k := own[0].key("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("before"), W: 3}); err != nil {
			t.Fatal(err)
		}
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		since, err := own[1].Mint(t.Context(), replica.Key{Partition: k.Partition, Bucket: "b", Key: "other"}, value("since"), func(Applied) {})
		if err != nil {
			t.Fatal(err)
		}
		var fallbacks []*testNode
		for i, id := range w.ring.Walk(k.Partition)[3:] {
			fallbacks = append(fallbacks, w.nodes[id[0]-1])
			if _, err := (testHints{fallbacks[i]}).Put(t.Context(), own[i+1].id, k, since.Object, 0); err != nil {
				t.Fatal(err)
			}
		}
		w.setFault(func(_, to int, _ string) *fault {
			if to == own[0].index {
				return &fault{Delay: 10 * time.Millisecond}
			}
			return nil
		})
		req := GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true}
		for _, reader := range fallbacks {
			got, err := reader.c.Get(t.Context(), req)
			if err != nil || len(values(got.Object)) != 2 {
				t.Errorf("node %d reads %v, %v", reader.index, values(got.Object), err)
			}
		}
		settle := func() { // what the reads have repaired arrives
			time.Sleep(time.Second)
			synctest.Wait()
		}
		settle()
		own[0].corrupt[k] = true // there is nothing to wait for
		if got, err := fallbacks[0].c.Get(t.Context(), req); err != nil || len(values(got.Object)) != 1 {
			t.Errorf("beside a damaged copy: %v, %v", values(got.Object), err)
		}
		settle()
		delete(own[0].corrupt, k)
		own[0].reading = func() { time.Sleep(time.Minute) }
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got, err := fallbacks[0].c.Get(ctx, req); err == nil {
			t.Errorf("without the primary that is alive: %v", values(got.Object))
		}
	})
}

// Of two primaries that are alive, one has a damaged copy. It does not count, but what is left of it may be the write that the
// others lack, so a read that counts a hint in its place has its object, and not only its digest.
func TestAReadByHintsMergesDamagedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		k := own[0].key("k")
		for _, n := range own[:2] {
			if _, err := n.Mint(t.Context(), k, value(n.id.String()), func(Applied) {}); err != nil {
				t.Fatal(err)
			}
		}
		own[1].damaged = map[int]bool{k.Partition: true}
		w.setDown(own[2], true)
		walk := w.ring.Walk(k.Partition)
		holder, reader := w.nodes[walk[3][0]-1], w.nodes[walk[4][0]-1]
		if _, err := (testHints{holder}).Put(t.Context(), own[2].id, k, own[0].records[k].Object, 0); err != nil {
			t.Fatal(err)
		}
		got, err := reader.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
		if err != nil || len(values(got.Object)) != 2 {
			t.Errorf("%v, %v", values(got.Object), err)
		}
	})
}

// Two primaries acknowledge a write. One of them loses its copy, the other one goes down. An older hint for the damaged one says
// nothing of what the other one has: the read is degraded, and a deleted value is no answer that there is none.
func TestNoHintStandsInBesideADamagedCopy(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 5)
			defer w.close()
			own, other := w.primaries("k")
			k := own[0].key("k")
			old := value("old")
			old.Deleted = deleted
			first, err := w.put(own[0], PutRequest{Key: "k", Write: old, W: 3, HasContext: true})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := (testHints{other}).Put(t.Context(), own[1].id, k, first.Object, 0); err != nil {
				t.Fatal(err)
			}
			own[1].corrupt[k] = true // and with it a write that the third primary also had
			w.setDown(own[2], true)
			got, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
			switch {
			case deleted && err == nil:
				t.Error("one whole copy of three says that there is no value")
			case !deleted && (err != nil || !got.Degraded || len(values(got.Object)) != 1):
				t.Errorf("%v, degraded: %v, %v", values(got.Object), got.Degraded, err)
			}
		})
	}
}

// A fallback that answers pings and not what it holds, such as one whose disk stalls, leaves a read with what the others hold. It
// does not use up the time of every read for as long as it is like that.
func TestAReadDoesNotWaitForEverForAHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
			t.Fatal(err)
		}
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		stalled := w.ring.Walk(own[0].key("k").Partition)[4][0] - 1
		w.setFault(func(_, to int, endpoint string) *fault {
			if to == int(stalled) && endpoint == EndpointRead {
				return &fault{Lost: true}
			}
			return nil
		})
		for _, limit := range []time.Duration{time.Second, 10 * time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			start := time.Now()
			got, err := own[0].c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
			if err != nil || !got.Degraded || time.Since(start) > 2*time.Second {
				t.Errorf("within %v: %+v, %v after %v", limit, got, err, time.Since(start))
			}
			cancel()
		}
	})
}

// With too few replicas a read shows a value, or fails: it never says that there is none. Where the last writer wins, a
// tombstone may leave no value to show although another was written beside it.
func TestADegradedReadNeverSaysAbsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		k := own[0].key("k")
		for i, v := range []vclock.Sibling{{Value: []byte("v"), Stamp: 1}, {Deleted: true, Stamp: 2}} {
			v.Dot = vclock.Dot{Actor: vclock.Actor{Node: own[i].id, Birth: vclock.Birth{Millis: 1, Rand: 1}}, Counter: 1}
			o := vclock.Object{Context: vclock.VersionVector{v.Dot}, Siblings: []vclock.Sibling{v}}
			if _, err := own[0].Merge(t.Context(), k, o, replica.MergeOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		for _, lastWriteWins := range []bool{false, true} {
			got, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true, LastWriteWins: lastWriteWins})
			switch {
			case lastWriteWins && err == nil:
				t.Error("one replica of three says that there is no value")
			case !lastWriteWins && (err != nil || !got.Degraded):
				t.Errorf("siblings: %+v, %v", got, err)
			}
		}
	})
}
