package feed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func (f *follower) wantError(want error, text string) {
	f.w.t.Helper()
	if _, err := f.try(); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		f.w.t.Errorf("got %v, want %v with %q", err, want, text)
	}
}

// Writes reach the members one by one, members are silent, reads fail, and the follower changes nodes and limits.
func TestACompletePageHasWhatAMajorityHolds(t *testing.T) {
	for seed := range tier.AllSeeds(100) {
		inWorld(t, func(t *testing.T, w *world) {
			r, f := rand.New(rand.NewPCG(seed, 1)), w.follower("")
			check := func() {
				for _, key := range strings.Split("abcdef", "") {
					v := w.oldest(key, kv.ReadOptions{R: quorum.Resolved{Level: quorum.Majority}, PR: 2})
					if got, has := f.copy[key]; has != (v%2 == 1) || has && got != fmt.Sprint(v) {
						t.Fatalf("seed %d: the follower has %q of key %s, a majority %d", seed, got, key, v)
					}
				}
			}
			for step := range 100 {
				key := string(rune('a' + r.IntN(6)))
				switch r.IntN(8) {
				case 0:
					w.members[r.IntN(3)].silent = r.IntN(3) == 0
				case 1:
					w.failing[key] = []error{nil, nil, errSilent}[r.IntN(3)]
				case 2, 3, 4:
					w.write(key, 1+step/4+r.IntN(2), r.IntN(3))
				default:
					f.node, f.Limit = r.IntN(3), 1+r.IntN(4)
					if p, _ := f.try(); p.Complete {
						check()
					}
				}
			}
			clear(w.failing)
			for _, m := range w.members {
				m.silent = false
			}
			if !f.catchUp().Complete {
				t.Errorf("seed %d: the last page is not complete", seed)
			}
			check()
		})
	}
}

func TestEachKeyIsReadOnceFromAMajority(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.write("a", 1, 1, 2)
		w.write("a", 3, 1, 2)
		if f.next(); len(w.reads) != 1 {
			t.Errorf("%d reads", len(w.reads))
		}
		f.want("a:3")
	})
}

func TestNoPositionPassesAnUnreadKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		for _, key := range []string{"a", "b", "c"} {
			w.write(key, 1, 0, 1, 2)
		}
		w.failing["b"] = errSilent
		if p := f.next(); !p.More || p.Complete {
			t.Errorf("before the failed read: %+v", p)
		}
		f.wantError(errSilent, "")
		clear(w.failing)
		f.next()
		f.want("a:1 b:1 c:1")
	})
}

// n1's entry is read too early. n2 gets the write while it is silent, and n3 never does.
func TestASilentMemberKeepsItsPosition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.write("a", 1, 0)
		f.next()
		w.write("a", 1, 1)
		for _, c := range []struct {
			down bool
			took time.Duration
		}{{false, patience}, {true, 0}} {
			w.members[1].silent, w.members[1].down = true, c.down
			began := time.Now()
			if p := f.next(); p.Complete || p.More || !slices.Equal(p.Missing, []string{"n2"}) || time.Since(began) != c.took {
				t.Errorf("after %v: %+v", time.Since(began), p)
			}
		}
		w.members[2].down = true
		f.wantError(ErrUnavailable, "n2, n3")
		w.members[1].silent, w.members[1].down, w.members[2].down = false, false, false
		f.next()
		f.want("a:1")
		if from := w.members[1].lastScan.From; from.Run == 0 {
			t.Error("n2 has lost its position")
		}
	})
}

func TestWritesDuringTheListingAreNotLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.write("b", 1, 0, 1, 2)
		w.listed = func() { w.write("a", 1, 0, 1, 2) }
		w.reads = nil
		w.caughtUp().want("a:1 b:1")
		if len(w.reads) != 2 {
			t.Errorf("%d reads of two keys", len(w.reads))
		}
	})
}

func TestAMemberWithoutAPositionIsReadFromBeforeTheBirth(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.write("old", 1, 0, 1)
		time.Sleep(2 * time.Hour)
		w.write("recent", 1, 0, 1)
		time.Sleep(time.Hour / 2)
		w.members[1].down = true
		f := w.follower(Now)
		if p := f.next(); p.More || p.Complete || len(p.Missing) != 1 {
			t.Errorf("the first page: %+v", p)
		}
		time.Sleep(time.Hour)
		w.members[1].down = false
		f.next()
		f.want("recent:1")

		w.setEpochs(nil, layoutOf(2, 4))
		if f.next(); w.members[3].lastScan.Since != 0 {
			t.Error("after a whole page, a new member does not show its whole log")
		}
	})
}

func TestOnlyAWholePageRenewsTheEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		cause           func(*world)
		whole, complete bool
	}{
		"all is well":         {func(*world) {}, true, true},
		"a member is silent":  {func(w *world) { w.members[2].silent = true }, false, false},
		"a member has no log": {func(w *world) { w.members[2].refusal = replica.ErrNoLog }, false, false},
		"a member owes":       {func(w *world) { w.members[2].owes = true }, false, false},
		"a member is behind":  {func(w *world) { w.members[2].behind = true }, false, false},
		"a log has more":      {func(w *world) { w.write("a", 1, 2); w.write("b", 1, 2) }, false, false},
		"a member joins":      {func(w *world) { w.setEpochs(nil, layoutOf(5, 3), layoutOf(6, 4)) }, true, false},
		"a member is removed": {func(w *world) { w.setEpochs([]ring.NodeID{idOf(3)}, layoutOf(5, 4), layoutOf(6, 3)) }, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				f := w.caughtUp()
				w.setEpochs(nil, layoutOf(5, 3))
				c.cause(w)
				f.Limit = 1
				p := f.next()
				if f.next(); p.Complete != c.complete || w.members[0].lastScan.Epoch != map[bool]uint64{false: 1, true: 5}[c.whole] {
					t.Errorf("page %+v, then the epoch %d", p, w.members[0].lastScan.Epoch)
				}
			})
		})
	}
}

func TestANodeThatIsBehindKeepsThePositionOfANewMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setEpochs(nil, layoutOf(2, 4))
		f := w.caughtUp()
		w.setEpochs(nil, layoutOf(1, 3))
		w.members[1].behind = true // it reports other epochs than the asked node has
		f.next()
		w.setEpochs(nil, layoutOf(2, 4))
		if f.next(); w.members[3].lastScan.From.Run == 0 {
			t.Error("n4 has lost its position")
		}
	})
}

func TestARefusalEndsTheCursor(t *testing.T) {
	for _, refusal := range refusals {
		for i := range 2 { // this node, and another
			inWorld(t, func(t *testing.T, w *world) {
				f := w.caughtUp()
				w.members[i].refusal = fmt.Errorf("bucket b: %w", refusal)
				f.wantError(ErrStartOver, fmt.Sprintf("%v, says n%d", refusal, i+1))
				w.follower("").wantError(ErrUnavailable, "no cursor can begin")
			})
		}
	}
}

func TestACursorEndsWithItsFeed(t *testing.T) {
	other, strong := layoutOf(1, 3), layoutOf(2, 3)
	other.ClusterID[0]++
	strong.Strong = []string{"b"}
	for text, cause := range map[string]func(*world){
		"no longer has":   func(w *world) { w.props.Changes = 0 },
		"siblings to lww": func(w *world) { w.props.LastWriteWins = true },
		"to counter":      func(w *world) { w.props.Type = crdt.Counter },
		"to set":          func(w *world) { w.props.Type = crdt.Set },
		"to document":     func(w *world) { w.props.Type = crdt.Document },
		"to strong":       func(w *world) { w.setEpochs(nil, strong) },
		"another cluster": func(w *world) { w.setEpochs(nil, other) },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			f := w.caughtUp()
			cause(w)
			f.wantError(ErrStartOver, text)
		})
	}
}

func TestANodeWithOlderPropertiesEndsNoCursor(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.props.Version.Stamp = new(vclock.HLC).Next(time.Now().UnixMilli())
		f := w.caughtUp()
		w.props = buckets.Properties{}
		f.wantError(ErrNotReady, "properties")
		time.Sleep(clockSlack)
		f.wantError(ErrStartOver, "no longer has")
	})
}

func TestAFollowerStaysInItsRegion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		l := layoutOf(1, 3, 3)
		w.setEpochs(nil, l)
		w.write("a", 1, 0, 1, 2)
		f := w.caughtUp()
		if r := w.reads[0]; w.members[3].scans > 0 || w.members[0].lastScan.AllRegions || r.R.Level != quorum.Local || r.PR != quorum.Local {
			t.Errorf("%d far scans, and the read %+v", w.members[3].scans, r.ReadOptions)
		}
		f.node = 3
		f.wantError(ErrStartOver, "region")

		dropped := layoutOf(2, 3, 3)
		dropped.Regions = []string{"r2"}
		w.setEpochs(nil, l, dropped)
		f.node = 0
		f.wantError(ErrUnavailable, "region r1")

		l.Strong = []string{"b"}
		w.setEpochs(nil, l)
		f, w.reads = w.caughtUp(), nil
		w.write("a", 3, 0, 1, 2, 3, 4, 5)
		f.node = 3
		if f.next(); w.members[4].scans != 3 || !w.members[4].lastScan.AllRegions || w.reads[0].R.Count != 4 {
			t.Errorf("in a strong bucket: %d far scans, and the read %+v", w.members[4].scans, w.reads[0].ReadOptions)
		}
	})
}

func TestAnUnreadableOnlyCopyIsAnEvent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		live := w.caughtUp()
		w.write("a", 1, 0, 1, 2)
		w.write("b", 1, 0, 1, 2)
		w.failing["a"] = &peer.QuorumError{Damaged: true}
		for _, f := range []*follower{live, w.follower("")} {
			if p := f.next(); len(p.Events) != 2 || p.Events[0].Damage == nil || !p.Events[1].Found() {
				t.Errorf("%+v", p)
			}
		}
	})
}

func TestLargeValuesEndAPage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		live := w.caughtUp()
		w.size = kv.MaxPageValues / 2
		for _, key := range []string{"a", "b", "c"} {
			w.write(key, 1, 0, 1, 2)
		}
		for _, f := range []*follower{live, w.follower("")} {
			if p := f.next(); len(p.Events) != 2 {
				t.Errorf("%d events", len(p.Events))
			}
			f.catchUp()
			f.want("a:1 b:1 c:1")
		}
	})
}

func TestABusyLogDoesNotStarveTheOthers(t *testing.T) {
	for busy := range 3 {
		inWorld(t, func(t *testing.T, w *world) {
			f := w.caughtUp()
			f.Limit = 1
			w.write("a", 1, (busy+1)%3, (busy+2)%3)
			for i := range 10 {
				w.write("hot", i+1, busy)
				f.next()
			}
			f.want("a:1")
		})
	}
}

func TestRepeatsAreDropped(t *testing.T) {
	value := func(key, version string) (e Event) {
		e.Key, e.Version, e.Live = key, version, make([]vclock.Sibling, 1)
		return e
	}
	deleted, damaged := Event{Key: "a"}, Event{Key: "a", Damage: errSilent}
	var r Repeats
	for i, c := range []struct {
		Event
		fresh bool
	}{
		{deleted, true}, {deleted, false}, {value("a", "1"), true}, {value("b", "1"), true}, {value("a", "1"), false},
		{damaged, true}, {damaged, true}, {value("a", "1"), true}, {deleted, true}, {value("a", "1"), true},
	} {
		if fresh := len(r.Drop([]Event{c.Event})) == 1; fresh != c.fresh {
			t.Errorf("event %d: fresh is %v", i, fresh)
		}
	}
	for i := range 3 * remembered {
		r.Drop([]Event{value(fmt.Sprint(i), "1")})
	}
	if len(r.Drop([]Event{value(fmt.Sprint(2*remembered), "1")})) > 0 || len(r.recent)+len(r.older) > 2*remembered {
		t.Errorf("%d keys are remembered, but not all of the last %d", len(r.recent)+len(r.older), remembered)
	}
}

func TestOnlyACursorWithAWitnessAcceptsAYoungLog(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.members[2].down = true
		f := w.follower(Now)
		f.next()
		born := f.Cursor
		w.members[2].down = false
		if f.next(); !w.members[2].lastScan.Young {
			t.Error("the member that was down must show a log from an hour before the cursor")
		}
		if f.next(); w.members[2].lastScan.Young {
			t.Error("after a whole page, a member may still lack the beginning of its log")
		}
		replaced := layoutOf(2, 5)
		replaced.Members = replaced.Members[2:]
		w.setEpochs(nil, replaced)
		f.Cursor, f.node = born, 2
		if f.next(); w.members[3].lastScan.Young {
			t.Error("no member would notice that the feed was off")
		}
	})
}

func TestADropEndsACursorWithAnEmptyCopy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.props.Version.Stamp = 5
		f := w.caughtUp()
		dropped := func() *DroppedError {
			_, err := f.try()
			if !errors.Is(err, ErrStartOver) {
				t.Fatal(err)
			}
			d, _ := errors.AsType[*DroppedError](err)
			return d
		}
		w.props, w.dropped = buckets.Properties{Version: buckets.Version{Stamp: 6}}, 4
		if dropped() != nil {
			t.Error("a drop from before the cursor counts")
		}
		w.dropped = 5
		d := dropped()
		if d == nil {
			t.Fatal("the drop does not count")
		}
		if f.Cursor = d.Cursor; dropped() != nil {
			t.Error("the drop counts twice")
		}
	})
}

// n2 logs the expiry when the clock of n1 has not reached it yet.
func TestANodeWithASlowClockReportsAnExpiry(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.members[0].clock, w.expiry = -1900*time.Millisecond, time.Now().Add(time.Minute).UnixMilli()
		w.write("a", 1, 1, 2)
		f.next()
		f.want("a:1")
		time.Sleep(time.Minute + time.Second)
		w.members[1].log = append(w.members[1].log, logged{"a", time.Now()})
		var wg sync.WaitGroup
		wg.Go(func() { w.caughtUp().want("") }) // a listing begins behind that entry
		f.next()
		f.want("")
		wg.Wait()
	})
}

func TestAPageWaitsBrieflyForTheOtherPrimaries(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.write("a", 1, 0, 1)
		time.AfterFunc(settleWithin/3, func() { w.write("a", 1, 2) })
		first := f.next()
		time.Sleep(time.Second)
		if second := f.next(); len(first.Events) != 1 || len(second.Events) > 0 {
			t.Errorf("%+v, then %+v", first, second)
		}
		w.write("b", 1, 0, 1)
		began := time.Now()
		if p := f.next(); len(p.Events) != 1 || !p.Complete || time.Since(began) > settleWithin {
			t.Errorf("the third primary never gets the write; after %v: %+v", time.Since(began), p)
		}
	})
}
