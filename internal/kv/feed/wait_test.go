package feed

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// wait returns the next page that is news, and how long that took.
func (f *follower) wait(limit time.Duration) (Page, time.Duration) {
	ctx, cancel := context.WithTimeout(f.w.t.Context(), limit)
	defer cancel()
	began := time.Now()
	p, err := f.w.members[f.node].Wait(ctx, f.Request, f.last)
	if err != nil {
		f.w.t.Error(err)
	}
	return p, time.Since(began)
}

func TestAnEntryWakesAFollower(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		time.AfterFunc(time.Second, func() { w.write("a", 1, 1) })
		p, took := f.wait(time.Minute)
		if len(p.Events) != 1 || took < time.Second || took > time.Second+settleWithin { // the page waits for the other primaries
			t.Errorf("after %v: %+v", took, p)
		}
		time.Sleep(time.Minute) // the other watches end
		f.Cursor = p.Cursor
		w.members[1].scanned = func() { w.write("b", 1, 1) }
		if p, took := f.wait(time.Minute); len(p.Events) != 1 || took >= time.Second {
			t.Errorf("an entry just behind the scan, after %v: %+v", took, p)
		}
	})
}

func TestAWaitGoesOnBehindOtherPrefixes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.follower(Now)
		f.Prefix = "a"
		f.next()
		time.AfterFunc(time.Second, func() { w.write("b", 1, 0, 1, 2) })
		p, took := f.wait(time.Minute)
		synctest.Wait() // a periodic scan begins just as the wait ends
		if p.News() || !p.Complete || took != time.Minute || w.members[1].lastScan.From.Number != 1 {
			t.Errorf("after %v: %+v, from %+v", took, p, w.members[1].lastScan.From)
		}
	})
}

func TestOtherPrefixesWakeNoFollower(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.follower(Now)
		f.Prefix = "a"
		f.Cursor = f.next().Cursor
		w.members[1].scans = 0
		for i := range 20 {
			time.AfterFunc(time.Duration(i+1)*100*time.Millisecond, func() { w.write("b", 1+i, 0, 1, 2) })
		}
		time.AfterFunc(3*time.Second, func() { w.write("a", 1, 1, 2, 0) })
		if p, took := f.wait(time.Minute); len(p.Events) != 1 || took != 3*time.Second || w.members[1].scans != 2 {
			t.Errorf("after %v and %d scans: %+v", took, w.members[1].scans, p)
		}
	})
}

func TestFollowersThatHaveCaughtUpShareTheirWork(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var followers []*follower
		for range 1000 {
			followers = append(followers, w.caughtUp())
			time.Sleep(time.Second)
		}
		w.members[1].scans = 0
		var wg sync.WaitGroup
		for _, f := range followers {
			wg.Go(func() {
				if p, _ := f.wait(time.Minute); len(p.Events) != 1 {
					t.Errorf("%+v", p)
				}
			})
		}
		time.Sleep(12 * time.Second)
		w.write("a", 1, 1, 2, 0)
		if wg.Wait(); len(w.reads) != 1 || w.members[1].scans > 6 {
			t.Errorf("%d reads, and %d scans of one log", len(w.reads), w.members[1].scans)
		}
	})
}

func TestAShortWaitHidesNoSilentMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.caughtUp()
		w.members[2].silent = true
		f.next()
		if p, _ := f.wait(patience / 2); len(p.Missing) != 1 || p.Complete || p.Cursor != f.Cursor {
			t.Errorf("%+v", p)
		}
	})
}

// An empty page without More would tell the follower that its listing has ended.
func TestANodeThatStopsDoesNotEndAListing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.follower("")
		f.next()
		w.members[0].watch.Close()
		if p, _ := f.wait(time.Minute); !p.More || p.Complete || p.Cursor != f.Cursor || !w.members[0].Stopping() {
			t.Errorf("%+v", p)
		}
	})
}
