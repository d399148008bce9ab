package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// checked is a world in which every read is compared with all replicas, and messages to the last primary are late.
func checked(t *testing.T, late time.Duration) (w *world, own []*testNode) {
	w = newWorld(t, 3)
	own, _ = w.primaries("k")
	for _, n := range w.nodes {
		n.c.opt.CheckEvery = time.Nanosecond
		n.commit = time.Millisecond
	}
	w.setFault(func(_, to int, endpoint string) *fault {
		if to == own[2].index && endpoint == EndpointMerge {
			return &fault{Delay: late}
		}
		return nil
	})
	return w, own
}

// lastCheck waits until the comparison has ended.
func lastCheck(t *testing.T, n *testNode) staleness.Check {
	t.Helper()
	synctest.Wait()
	checks := n.c.Measured().Checks
	if len(checks) == 0 {
		t.Fatal("no read was compared")
	}
	return checks[len(checks)-1]
}

func TestStaleReadsAreFound(t *testing.T) {
	for name, tc := range map[string]struct {
		reader int
		w      int
		wait   time.Duration // after the write's answer
		want   staleness.Check
	}{
		"missed":        {2, 1, 5 * time.Millisecond, staleness.Check{R: 1, W: 1, Outcome: staleness.Stale, Since: 5 * time.Millisecond}},
		"seen":          {1, 1, 5 * time.Millisecond, staleness.Check{R: 1, W: 1, Outcome: staleness.Fresh, Since: 5 * time.Millisecond}},
		"seen by w=2":   {0, 2, 7 * time.Millisecond, staleness.Check{R: 1, W: 2, Outcome: staleness.Fresh, Since: 7 * time.Millisecond}},
		"written early": {1, 1, time.Minute, staleness.Check{R: 1, Outcome: staleness.Fresh}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, own := checked(t, time.Second)
				defer w.close()
				if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: tc.w}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(tc.wait)
				if _, err := w.get(own[tc.reader], "k", 1); err != nil {
					t.Fatal(err)
				}
				got := lastCheck(t, own[tc.reader])
				if len(got.Took) != 3 {
					t.Errorf("%d replicas were compared", len(got.Took))
				}
				got.Took = nil
				if got.R != tc.want.R || got.W != tc.want.W || got.Outcome != tc.want.Outcome || got.Since != tc.want.Since {
					t.Errorf("%+v, want %+v", got, tc.want)
				}
			})
		})
	}
}

// A session's read hears more replicas than it asks for, and says nothing about reads of R.
func TestReadsOfLongSessionsAreNotCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own := checked(t, time.Second)
		defer w.close()
		for _, hears := range []session.Hears{session.All, session.One} {
			if _, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 1, Hears: hears}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if n := len(own[0].c.Measured().Checks); (n == 0) != (hears == session.All) {
				t.Errorf("hears %v: %d comparisons", hears, n)
			}
		}
	})
}

// A write that is under way when a read begins is not missed: nobody has an answer yet.
func TestAWriteUnderWayIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own := checked(t, time.Second)
		defer w.close()
		done := make(chan error, 1)
		go func() {
			_, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 3})
			done <- err
		}()
		time.Sleep(100 * time.Millisecond)
		if _, err := w.get(own[2], "k", 1); err != nil {
			t.Fatal(err)
		}
		if got := lastCheck(t, own[2]); got.Outcome != staleness.Fresh {
			t.Errorf("%+v", got)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// Nobody can tell when the write was answered: its coordinator is an older program, or down.
func TestAReadIsUndecidedWithoutTheCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own := checked(t, time.Second)
		defer w.close()
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 1}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
		w.setFault(func(_, _ int, endpoint string) *fault {
			if endpoint == EndpointAnswered {
				return &fault{Down: true}
			}
			return nil
		})
		if _, err := w.get(own[2], "k", 1); err != nil {
			t.Fatal(err)
		}
		if got := lastCheck(t, own[2]); got.Outcome != staleness.Undecided {
			t.Errorf("%+v", got)
		}
	})
}

func TestWritesAreSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, own := checked(t, 40*time.Millisecond)
		defer w.close()
		for range 3 { // more than are sampled in this time
			if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 1}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if n := len(own[0].c.Measured().Writes); n != 1 {
			t.Fatalf("%d writes are kept", n)
		}
		w.setDown(own[1], true)
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 1}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		writes := own[0].c.Measured().Writes
		if len(writes) != 1 {
			t.Fatalf("%d writes are kept; one had a primary that was down, with nobody to stand in", len(writes))
		}
		acked := map[ring.NodeID]time.Duration{}
		for _, r := range writes[0].Replicas {
			acked[r.Node] = r.Acked
		}
		if x := writes[0]; x.Coordinator != own[0].id || x.W != 1 || acked[own[0].id] != time.Millisecond || acked[own[2].id] != 40*time.Millisecond {
			t.Errorf("%+v", x)
		}
	})
}

func TestLatestKeepsTheLatest(t *testing.T) {
	var l latest[int]
	for i := range 10 {
		l.add(i, 4)
	}
	sum := 0
	for _, x := range l.kept {
		sum += x
	}
	if len(l.kept) != 4 || sum != 6+7+8+9 {
		t.Errorf("%v", l.kept)
	}
}

func FuzzDecodeAnswered(f *testing.F) {
	a := answeredReply{age: time.Second, w: 2, known: true}
	f.Add(encodeAnswered(vclock.Dot{Actor: vclock.Actor{Node: [16]byte{1}, Birth: vclock.Birth{Millis: 2, Rand: 3}}, Counter: 4}, 7))
	f.Add(a.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if dot, stamp, err := decodeAnswered(b); err == nil && string(encodeAnswered(dot, stamp)) != string(b) {
			t.Errorf("%x is read as another question", b)
		}
		var a answeredReply
		if a.decode(b) == nil && string(a.encode()) != string(b) {
			t.Errorf("%x is read as another answer", b)
		}
	})
}
