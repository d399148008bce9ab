package feed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// writeAll gives the three members a version of so many keys.
func (w *world) writeAll(keys, version int) {
	for i := range keys {
		w.write(fmt.Sprint("k", i), version, 0, 1, 2)
	}
}

// toTheEnd asks for an end, and returns the first page that is CaughtUp. It calls between after each other page.
func (f *follower) toTheEnd(between func(page int)) (p Page, ok bool) {
	for page := range 200 {
		p = f.next()
		if f.Until = p.Until; p.CaughtUp {
			return p, true
		}
		between(page)
	}
	return p, false
}

// The writer changes all keys between two pages, so their entries move behind any end unless the logs pin them.
func TestACatchUpEndsBesideAFasterWriter(t *testing.T) {
	for _, stage := range []string{"listing", "following"} {
		inWorld(t, func(t *testing.T, w *world) {
			f := w.follower("")
			if stage == "following" {
				f.catchUp()
			}
			w.replace, f.Limit = true, 10
			w.writeAll(50, 1)
			p, ok := f.toTheEnd(func(page int) { w.writeAll(50, 3+2*page) })
			if !ok || !p.More || p.Complete || p.Moving || p.Until != "" || len(f.copy) != 50 {
				t.Errorf("%s: %d keys after %+v", stage, len(f.copy), p)
			}
			if f.next(); w.members[1].lastScan.Pin {
				t.Error("a follower that asks for no end pins the log")
			}
		})
	}
}

// Writes reach the members one by one, some members are slow, and the follower changes nodes and limits.
func TestACaughtUpPageHasWhatAMajorityHeldBefore(t *testing.T) {
	for seed := range tier.AllSeeds(100) {
		inWorld(t, func(t *testing.T, w *world) {
			r, f, version := rand.New(rand.NewPCG(seed, 2)), w.caughtUp(), 1
			w.replace, w.members[r.IntN(3)].delay = true, time.Duration(r.IntN(2))*200*time.Millisecond
			churn := func(int) {
				for range r.IntN(30) {
					key := fmt.Sprint("k", r.IntN(20))
					for _, i := range r.Perm(3)[:1+r.IntN(3)] {
						w.write(key, version, i)
					}
					version += 2
				}
				f.node, f.Limit = r.IntN(3), 1+r.IntN(6)
			}
			for range 5 {
				churn(0)
				held := map[string]int{}
				for i := range 20 {
					key := fmt.Sprint("k", i)
					versions := []int{w.members[0].copies[key], w.members[1].copies[key], w.members[2].copies[key]}
					held[key] = slices.Sorted(slices.Values(versions))[1]
				}
				if p, ok := f.toTheEnd(churn); !ok || len(p.Missing) > 0 {
					t.Fatalf("seed %d: %+v", seed, p)
				}
				for key, want := range held {
					var got int
					if _, _ = fmt.Sscan(f.copy[key], &got); got < want {
						t.Fatalf("seed %d: the follower has version %d of %s, a majority had %d", seed, got, key, want)
					}
				}
			}
		})
	}
}

func TestTheEndOfACatchUpNamesItsExceptions(t *testing.T) {
	for name, c := range map[string]struct {
		during       func(w *world, page int)
		ends, moving bool
		missing      int
	}{
		"a member is down":         {func(w *world, _ int) { w.members[2].down = true }, true, false, 1},
		"a member has owed":        {func(w *world, page int) { w.members[2].owes = page == 0 }, true, true, 0},
		"an epoch has passed":      {func(w *world, page int) { w.setEpochs(nil, layoutOf(uint64(1+min(page, 1)), 3)) }, true, true, 0},
		"a member cannot pin them": {func(w *world, _ int) { w.members[2].older = true }, false, false, 0},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			f := w.caughtUp()
			w.replace, f.Limit = true, 5
			w.writeAll(20, 1)
			p, ok := f.toTheEnd(func(page int) { w.writeAll(20, 3+2*page); c.during(w, page) })
			if ok != c.ends || p.Moving != c.moving || len(p.Missing) != c.missing {
				t.Errorf("%s: %+v", name, p)
			}
		})
	}
}

func TestAnUntilOfAnotherFeedIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		other := w.follower("")
		other.Prefix = "a"
		until := other.next().Until
		for _, text := range []string{until, until[1:], "now"} {
			f := w.caughtUp()
			f.Until = text
			f.wantError(ErrUntil, "until")
		}
	})
}

func FuzzParseCatchUp(f *testing.F) {
	f.Add((&catchUp{scope: tag{1}, epoch: 2, moving: true, ends: map[tag]uint64{{3}: 4, {5}: 6}}).String())
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parseCatchUp(text); err != nil && !errors.Is(err, ErrUntil) || err == nil && c.String() != text {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

func TestASlowMemberDoesNotSetThePace(t *testing.T) {
	const keys, delay = 3000, 400 * time.Millisecond
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.members[2].delay = delay
		w.writeAll(keys, 1)
		began := time.Now()
		p, _ := f.toTheEnd(func(int) {})
		if took := time.Since(began); len(f.copy) != keys || len(w.reads) != keys || len(p.Missing) > 0 || took > 3*delay {
			t.Errorf("%d keys by %d reads in %v; missing %v", len(f.copy), len(w.reads), took, p.Missing)
		}
	})
}

func TestASlowMemberDoesNotSetThePaceOfAFollowerThatChangesNodes(t *testing.T) {
	const keys, delay = 3000, 400 * time.Millisecond
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.members[2].delay = delay
		w.writeAll(keys, 1)
		began := time.Now()
		_, ok := f.toTheEnd(func(page int) {
			w.write(fmt.Sprint("new", page), 1, 0, 1, 2)
			f.node = page % 2
		})
		if took := time.Since(began); !ok || len(f.copy) < keys || took > 6*delay {
			t.Errorf("%d keys in %v", len(f.copy), took)
		}
	})
}

func TestSlowReadsRunSideBySide(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		f.Limit, w.readTime = 1000, 400*time.Millisecond
		w.writeAll(1000, 1)
		began := time.Now()
		if p := f.next(); len(p.Events) != 1000 || time.Since(began) > 5*w.readTime {
			t.Errorf("%d events in %v", len(p.Events), time.Since(began))
		}
		w.size, w.reads = kv.MaxPageValues/20, nil
		w.writeAll(1000, 3)
		if p := f.next(); len(w.reads) > 2*fewReads {
			t.Errorf("%d reads for %d large values", len(w.reads), len(p.Events))
		}
	})
}

// The page that passes the last entry which was read ahead knows nothing of later ones.
func TestEntriesThatWereReadAheadMakeNoPageComplete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.members[2].delay = 400 * time.Millisecond
		w.write("late", 1, 0)
		w.writeAll(500, 1)
		f.next()
		f.next()
		w.write("late", 1, 2)
		if p := f.catchUp(); !p.Complete || f.copy["late"] != "1" {
			t.Errorf("the follower has %q after %+v", f.copy["late"], p)
		}
	})
}

func TestAMemberThatMissesPagesDoesNotSetThePace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.members[2].delay = 2 * patience
		w.writeAll(3000, 1)
		began := time.Now()
		if p := f.catchUp(); len(f.copy) != 3000 || !slices.Equal(p.Missing, []string{"n3"}) || time.Since(began) > 3*patience {
			t.Errorf("%d keys in %v; missing %v", len(f.copy), time.Since(began), p.Missing)
		}
		w.members[2].delay = patience / 2
		if p := f.catchUp(); !p.Complete {
			t.Errorf("the member is well again: %+v", p)
		}
	})
}

func TestEntriesThatAreReadAheadAreBounded(t *testing.T) {
	inWorld(t, func(t *testing.T, _ *world) {
		var s slowMembers
		page := reply{LogPage: replica.LogPage{Entries: make([]replica.LogEntry, replica.MaxLogAhead)}}
		for i := range 100 {
			s.keep(idOf(1), replica.LogScan{Prefix: fmt.Sprint(i)}, page)
		}
		if len(s.ahead) > maxAheadBytes/entryOverhead/replica.MaxLogAhead || len(s.ahead) == 0 {
			t.Errorf("the node holds %d stretches", len(s.ahead))
		}
		time.Sleep(2 * aheadLife)
		if _, ok := s.recall(idOf(1), replica.LogScan{}); ok || len(s.ahead) > 0 || s.bytes != 0 {
			t.Errorf("%d stretches stay", len(s.ahead))
		}
	})
}
