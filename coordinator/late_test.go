package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// A client sends a request to b, and soon again to a (a hedge, or it did not wait for b). a's attempt is acknowledged, and then the client writes
// a later value through c, which is acknowledged, too. b has asked all replicas whether the request was applied: a answered before it
// was, and c after the later value came. So b finds the later value and not the request, and its late attempt must not replace what the client
// wrote after the first answer. R + W > N, no node is down, and clocks agree.
func TestALateAttemptReplacesNothingLater(t *testing.T) {
	for _, test := range []struct {
		name         string
		n, w, r      int
		lww, deletes bool
	}{
		{"n=3 w=1 r=3, lww", 3, 1, 3, true, false}, {"n=3 w=1 r=3, lww, delete", 3, 1, 3, true, true},
		{"n=3 w=1 r=3, siblings, delete", 3, 1, 3, false, true}, {"n=3 w=1 r=3, siblings", 3, 1, 3, false, false},
		{"n=5 majorities, lww", 5, 3, 3, true, false}, {"n=5 majorities, lww, delete", 5, 3, 3, true, true},
		{"n=5 majorities, siblings, delete", 5, 3, 3, false, true}, {"n=5 majorities, siblings", 5, 3, 3, false, false},
		{"n=3 majorities, lww", 3, 2, 2, true, false}, {"n=3 majorities, siblings, delete", 3, 2, 2, false, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, test.n)
				defer w.close()
				w.replicate(t, test.n)
				own, _ := w.primaries("k")
				a, b, c := own[0], own[1], own[2]
				if _, err := w.put(a, PutRequest{Key: "k", W: test.n, R: test.r, Write: vclock.Write{Value: []byte("zero"), LastWriteWins: test.lww}}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				request := PutRequest{Key: "k", W: test.w, R: test.r, Write: vclock.Write{
					Value: []byte("first"), Deleted: test.deletes, LastWriteWins: test.lww, ID: clientID(1),
				}}
				w.setFault(func(from, to int, endpoint string) *fault {
					switch {
					case endpoint == EndpointRead && from == b.index && to == c.index:
						return &fault{Delay: 250 * time.Millisecond}
					case endpoint == EndpointRead && from == b.index && to != a.index:
						return &fault{Delay: 280 * time.Millisecond}
					case endpoint == EndpointMerge && from == a.index && (test.w == 1 || to == b.index || test.n == 5 && to == c.index):
						return &fault{Delay: time.Second}
					}
					return nil
				})
				late := w.putMeanwhile(b, request)
				time.Sleep(100 * time.Millisecond)
				if _, err := w.put(a, request); err != nil {
					t.Fatal(err)
				}
				time.Sleep(100 * time.Millisecond)
				if _, err := w.put(c, PutRequest{Key: "k", W: test.w, R: test.r, Write: vclock.Write{
					Value: []byte("later"), LastWriteWins: test.lww,
				}}); err != nil {
					t.Fatal(err)
				}
				t.Log("the late attempt:", <-late)
				w.wantLater(a, test.lww)
			})
		})
	}
}

// As TestALateAttemptReplacesNothingLater, with five replicas and majorities. The look of the late attempt, through b, begins at 0 and takes 250 ms.
// slow: by so much the clock of c, which takes the later write, is behind.
// others: so many looks find a write of somebody else that came meanwhile, before the request is sent again.
func TestALateAttemptReplacesNothingLaterAmongOthers(t *testing.T) {
	for _, test := range []struct {
		name         string
		slow         time.Duration
		others       int
		lww, deletes bool
	}{
		{"siblings, delete, clocks agree", 0, 0, false, true},
		{"siblings, delete, a clock is 300 ms slow", 300 * time.Millisecond, 0, false, true},
		{"lww, one other write", 0, 1, true, false},
		{"lww, two other writes", 0, 2, true, false},
		{"siblings, delete, two other writes", 0, 2, false, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 5)
				defer w.close()
				w.replicate(t, 5)
				own, _ := w.primaries("k")
				a, b, c := own[0], own[1], own[2]
				c.ahead = -test.slow
				write := func(n *testNode, v string) {
					t.Helper()
					if _, err := w.put(n, PutRequest{Key: "k", W: 3, R: 3, Write: vclock.Write{Value: []byte(v), LastWriteWins: test.lww}}); err != nil {
						t.Fatal(err)
					}
				}
				write(a, "zero")
				time.Sleep(time.Second)
				request := PutRequest{Key: "k", W: 3, R: 3, Write: vclock.Write{
					Value: []byte("first"), Deleted: test.deletes, LastWriteWins: test.lww, ID: clientID(1),
				}}
				w.setFault(func(from, to int, endpoint string) *fault {
					switch {
					case endpoint == EndpointRead && from == b.index && to == c.index:
						return &fault{Delay: 250 * time.Millisecond}
					case endpoint == EndpointRead && from == b.index && to != a.index:
						return &fault{Delay: 280 * time.Millisecond}
					case endpoint == EndpointMerge && from == a.index && (to == b.index || to == c.index):
						return &fault{Delay: time.Second}
					}
					return nil
				})
				if _, err := w.get(b, "k", 5); err != nil { // b knows now who is near: a, then c
					t.Fatal(err)
				}
				time.Sleep(100 * time.Millisecond)
				late := w.putMeanwhile(b, request)
				for range test.others {
					time.Sleep(50 * time.Millisecond)
					write(c, "other")
					time.Sleep(200 * time.Millisecond)
				}
				time.Sleep(100 * time.Millisecond)
				if _, err := w.put(a, request); err != nil {
					t.Fatal(err)
				}
				time.Sleep(100 * time.Millisecond)
				write(c, "later")
				t.Log("the late attempt:", <-late)
				w.wantLater(a, test.lww)
			})
		})
	}
}

// replicate gives each key n replicas.
func (w *world) replicate(t *testing.T, n int) {
	t.Helper()
	l := w.ring.Layout()
	l.N = n
	r, err := ring.New(l, n)
	if err != nil {
		t.Fatal(err)
	}
	w.ring = r
	if w.first, err = ring.NewEpochs([]*ring.Ring{r}, 1, nil); err != nil {
		t.Fatal(err)
	}
}

// As above, with n=3, w=1 and r=3. a crashes after its answer, so the later write leaves a hint. The first look of the late attempt has heard three
// primaries, and the second one two and that hint.
func TestALateAttemptReplacesNothingLaterAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		if _, err := w.put(a, PutRequest{Key: "k", W: 3, R: 3, Sloppy: true, Write: vclock.Write{Value: []byte("zero"), LastWriteWins: true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		request := PutRequest{Key: "k", W: 1, R: 3, Sloppy: true, Write: vclock.Write{Value: []byte("first"), LastWriteWins: true, ID: clientID(1)}}
		w.setFault(func(from, to int, endpoint string) *fault {
			switch {
			case endpoint == EndpointRead && from == b.index && to == c.index:
				return &fault{Delay: 250 * time.Millisecond}
			case endpoint == EndpointMerge && from == a.index, endpoint == EndpointMerge && to == a.index:
				return &fault{Delay: time.Second}
			}
			return nil
		})
		late := w.putMeanwhile(b, request)
		time.Sleep(100 * time.Millisecond)
		if _, err := w.put(a, request); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Millisecond)
		w.setDown(a, true)
		time.Sleep(20 * time.Millisecond)
		if _, err := w.put(c, PutRequest{Key: "k", W: 1, R: 3, Sloppy: true, Write: vclock.Write{Value: []byte("later"), LastWriteWins: true}}); err != nil {
			t.Fatal(err)
		}
		t.Log("the late attempt:", <-late)
		w.setDown(a, false)
		w.wantLater(a, true)
	})
}

// Under lww, a PUT through another node comes in the same millisecond as the answer to a write that read first.
func TestAWriteThatReadFirstDoesNotWinOverALaterOne(t *testing.T) {
	for name, first := range map[string]vclock.Write{
		"DELETE without context": {Deleted: true}, "Idempotency-Key": {Value: []byte("first"), ID: clientID(1)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				write := func(n *testNode, to int, x vclock.Write) {
					t.Helper()
					x.LastWriteWins = true
					if _, err := w.put(n, PutRequest{Key: "k", W: to, Write: x}); err != nil {
						t.Fatal(err)
					}
				}
				write(own[0], 3, value("zero"))
				time.Sleep(time.Second)
				w.setFault(func(_, to int, endpoint string) *fault {
					if endpoint == EndpointMerge && to == own[2].index {
						return &fault{Delay: 100 * time.Millisecond}
					}
					return nil
				})
				write(own[0], 2, first)
				write(own[2], 2, value("later"))
				time.Sleep(5 * time.Second)
				got, err := w.get(own[0], "k", 3)
				if err != nil {
					t.Fatal(err)
				}
				if live := got.Object.Answer(time.Now().UnixMilli(), true).Live; len(live) != 1 || string(live[0].Value) != "later" {
					t.Errorf("the key reads %v", live)
				}
			})
		})
	}
}

// putMeanwhile has a node do a write beside what the test does.
func (w *world) putMeanwhile(n *testNode, req PutRequest) (done chan error) {
	done = make(chan error, 1)
	go func() {
		_, err := w.put(n, req)
		done <- err
	}()
	return done
}

// wantLater checks that in the end, a client reads the later write.
func (w *world) wantLater(n *testNode, lww bool) {
	w.t.Helper()
	time.Sleep(5 * time.Second)
	got, err := w.get(n, "k", 3)
	if err != nil {
		w.t.Fatal(err)
	}
	var live []string
	for _, s := range got.Object.Answer(time.Now().UnixMilli(), lww).Live {
		live = append(live, string(s.Value))
	}
	if !slices.Contains(live, "later") {
		w.t.Errorf("the key reads %q, and the later write is gone", live)
	}
}
