package coordinator

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// v is deleted on some primaries. Some are a round ahead, one may be down at first, and one may be damaged. Each call takes a random time, and the key is
// reaped meanwhile, on each node at its own moment. No whole answer of a quorum read, a session or a listing may show v.
func TestRandomReadsWhileReapedShowNoDeletedValue(t *testing.T) {
	whole, degraded, failed := 0, 0, 0
	for seed := range tier.Seeds(4000) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			ms := func(n int) time.Duration { return time.Duration(rnd.IntN(n)) * time.Millisecond }
			w := newWorld(t, 4)
			defer w.close()
			own, _ := w.primaries("k")
			a, b, c := own[0], own[1], own[2]
			k, how := a.key("k"), rnd.IntN(3) // a quorum read, a session, a listing
			first, err := w.put(a, PutRequest{Key: "k", Write: value("v"), W: 3})
			if err != nil {
				t.Fatal(err)
			}
			w.setFault(func(_, to int, _ string) *fault { return &fault{Down: to == a.index || how == 1 && to == b.index} })
			acks := 2
			if how == 1 {
				acks = 1
			}
			del, err := w.put(c, PutRequest{Key: "k", Write: vclock.Write{Deleted: true, Context: first.Object.Answer(0, false).Context}, HasContext: true, W: acks})
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			w.setFault(nil)
			time.Sleep(time.Minute)
			lost, damaged := rnd.IntN(2) == 0, how != 1 && rnd.IntN(2) == 0
			b.mu.Lock()
			if lost && how == 1 || damaged { // in a session, B has missed v
				delete(b.records, k)
			}
			b.damaged = map[int]bool{k.Partition: damaged}
			b.mu.Unlock()
			for _, n := range w.nodes {
				n.enter("k", rnd.Uint64N(2))
			}
			back := ms(200)
			w.setDown(c, rnd.IntN(3) > 0)
			time.AfterFunc(back, func() { w.setDown(c, false) })
			equal := back + ms(400) + time.Millisecond
			time.AfterFunc(equal, func() {
				for _, n := range own {
					n.mu.Lock()
					n.records[k], n.damaged = n.records[k].Absorb(del.Object), nil
					n.mu.Unlock()
				}
			})
			for _, n := range w.nodes {
				time.AfterFunc(equal+time.Millisecond+ms(50), func() { n.enter("k", 2) })
				time.AfterFunc(equal+52*time.Millisecond+ms(50), func() {
					n.mu.Lock()
					defer n.mu.Unlock()
					delete(n.records, k)
				})
			}
			reader := w.nodes[rnd.IntN(4)]
			if reader == c {
				reader = a
			}
			w.setFault(func(_, _ int, _ string) *fault { return &fault{Delay: ms([]int{10, 150, 900}[rnd.IntN(3)])} })
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			defer time.Sleep(time.Minute)
			var got GetResult
			var page ListPage
			switch how {
			case 0:
				got, err = reader.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
			case 1:
				seen := session.Session{}.After(session.Answer{Key: keyOf("k"), Object: del.Object, Late: del.Late}).Set
				got, err = reader.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 1, Sloppy: true, Seen: seen, Hears: session.One})
			default:
				page, err = reader.c.List(ctx, ListRequest{Bucket: "b", Limit: 10, R: 2})
			}
			switch {
			case err != nil:
				failed++
			case got.Degraded:
				degraded++
			case len(values(got.Object))+len(page.Keys) > 0:
				t.Errorf("seed %d, kind %d: v is shown", seed, how)
			default:
				whole++
			}
		})
	}
	t.Logf("%d whole, %d degraded, %d failed", whole, degraded, failed)
}

// A missed the delete of v, which B and C acknowledged. Both are down. The fallback has a hint with an older blind delete, and is a round ahead.
// The first try counts that hint, so it is torn and not degraded. B and C return, and the key is reaped. The second try hears two primaries.
// An answer that counts no hint should not show v.
func TestATryThatCountsAHintExcusesNoTornRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		own, d := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		k := a.key("k")
		blind, err := w.put(a, PutRequest{Key: "k", Write: vclock.Write{Deleted: true}, HasContext: true, W: 3})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := (testHints{d}).Put(t.Context(), b.id, k, blind.Object, 0); err != nil {
			t.Fatal(err)
		}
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
		d.enter("k", 1)
		w.setDown(b, true)
		w.setDown(c, true)
		time.AfterFunc(50*time.Millisecond, func() { w.setDown(b, false) })
		time.AfterFunc(400*time.Millisecond, func() { d.mu.Lock(); clear(d.hints); d.mu.Unlock() })
		var once sync.Once
		a.reading = func() { once.Do(func() { time.Sleep(60 * time.Millisecond) }) } // the first try has only one round trip
		got, err := readWhileReaped(t, w, own, c, GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true})
		if err == nil && !got.Degraded && got.primaries >= 2 && len(values(got.Object)) > 0 {
			t.Errorf("r=2 shows %q, deleted with w=2 a minute ago; %d primaries heard, not degraded", values(got.Object), got.primaries)
		}
	})
}
