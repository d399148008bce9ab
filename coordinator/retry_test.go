package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/vclock"
)

// cutOff takes a node away: it is judged down, and nothing reaches it or comes from it.
func (w *world) cutOff(n *testNode) {
	w.setDown(n, true)
	w.setFault(func(from, to int, _ string) *fault {
		if from == n.index || to == n.index {
			return &fault{Down: true}
		}
		return nil
	})
}

// comesBack ends cutOff.
func (w *world) comesBack(n *testNode) {
	w.setFault(nil)
	w.setDown(n, false)
}

// Two clients write a key of an lww bucket through a node that freezes before it has sent either write. Both repeat their
// requests, with their Idempotency-Keys, through the others, and are told that they are stored. One of them must win.
func TestTwoRetriesUnderLWWLeaveOneValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		request := func(v string) PutRequest {
			return PutRequest{Key: "k", Write: vclock.Write{
				Value: []byte(v), LastWriteWins: true, ID: vclock.WriteID{Key: [16]byte{v[0]}, Body: [16]byte{1}, Client: true},
			}}
		}
		w.setFault(func(_, _ int, endpoint string) *fault {
			if endpoint == EndpointMerge {
				return &fault{Lost: true}
			}
			return nil
		})
		for _, v := range []string{"x", "y"} {
			if _, err := w.put(own[0], request(v)); err == nil {
				t.Fatal("acknowledged by one replica")
			}
		}
		w.cutOff(own[0])
		if _, err := w.put(own[1], request("y")); err != nil {
			t.Fatal(err)
		}
		if _, err := w.put(own[2], request("x")); err != nil {
			t.Fatal(err)
		}
		w.comesBack(own[0])
		time.Sleep(5 * time.Second)
		got, err := w.get(own[1], "k", 3)
		if err != nil {
			t.Fatal(err)
		}
		if live := got.Object.Answer(0, true).Live; len(live) != 1 {
			t.Errorf("two acknowledged writes, and %d values are left", len(live))
		}
	})
}

// A coordinator finds that a request is new, and its disk stalls. The client repeats the request through another node, and then
// overwrites the value. When the first coordinator goes on, its late copy of the request does not win.
func TestALateFirstAttemptDoesNotWinOverALaterWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		first := PutRequest{Key: "k", Write: vclock.Write{Value: []byte("first"), LastWriteWins: true, ID: clientID(1)}}
		stalled := make(chan struct{})
		own[0].minting = func() { <-stalled }
		own[0].merging = own[0].minting
		done := make(chan error)
		go func() {
			_, err := w.put(own[0], first)
			done <- err
		}()
		time.Sleep(100 * time.Millisecond)
		if _, err := w.put(own[1], first); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		if _, err := w.put(own[1], PutRequest{Key: "k", Write: vclock.Write{Value: []byte("second"), LastWriteWins: true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		close(stalled)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		got, err := w.get(own[1], "k", 3)
		if err != nil {
			t.Fatal(err)
		}
		if live := got.Object.Answer(0, true).Live; len(live) != 1 || string(live[0].Value) != "second" {
			t.Errorf("%v, want the second value", live)
		}
	})
}

// A replica misses a request and the write that replaced it. Then it is the only one left, and the request is repeated through it. It must
// not win over the later write.
func TestARetryThroughTheLastReplicaDoesNotWinOverALaterWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		write := func(v string, id byte) PutRequest {
			req := PutRequest{Key: "k", Sloppy: id > 1, Write: vclock.Write{Value: []byte(v), LastWriteWins: true}}
			if id > 0 {
				req.Write.ID = clientID(1)
			}
			return req
		}
		if _, err := w.put(own[0], write("zero", 0)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		w.cutOff(own[0])
		if _, err := w.put(own[1], write("first", 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := w.put(own[1], write("later", 0)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		w.comesBack(own[0])
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		if _, err := w.put(own[0], write("first", 2)); quorumError(t, err).Outcome != peer.None {
			t.Errorf("the retry ends with %v", err)
		}
		w.setDown(own[1], false)
		w.setDown(own[2], false)
		got, err := w.get(own[1], "k", 3)
		if err != nil {
			t.Fatal(err)
		}
		if live := got.Object.Answer(0, true).Live; len(live) != 1 || string(live[0].Value) != "later" {
			t.Errorf("%v, want the later value", live)
		}
	})
}

// A write is forwarded to a primary that mints it and is cut off, so that it goes to the next one. The first one's copy must
// not come back when the key was overwritten or deleted, however often or late.
func TestTheFirstPrimarysCopyOfAForwardedWriteStaysDeleted(t *testing.T) {
	for name, later := range map[string]func(write func(i int)){
		"at once": func(func(int)) {},
		"written 64 times more": func(write func(int)) {
			for i := range 64 {
				write(i)
			}
		},
		"written again in 61 min": func(write func(int)) { write(0); time.Sleep(61 * time.Minute); write(1) },
	} {
		for _, ttl := range []time.Duration{0, 12 * time.Hour, 24 * time.Hour, 48 * time.Hour} {
			t.Run(fmt.Sprint(name, ", ttl ", ttl), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { firstPrimarysCopy(t, ttl, later) })
			})
		}
	}
}

func firstPrimarysCopy(t *testing.T, ttl time.Duration, later func(write func(i int))) {
	w := newWorld(t, 5)
	defer w.close()
	own, other := w.primaries("k")
	var cut *testNode // the first that is asked: it mints, and then nobody hears of it
	w.setFault(func(from, to int, endpoint string) *fault {
		switch {
		case endpoint == EndpointPut && cut == nil:
			cut = w.nodes[to]
			return &fault{Broken: true}
		case cut != nil && from == cut.index && endpoint == EndpointMerge:
			return &fault{Lost: true}
		case cut != nil && to == cut.index:
			return &fault{Down: true}
		}
		return nil
	})
	req := PutRequest{Key: "k", Write: value("old")}
	req.Write.ID = clientID(1)
	if ttl > 0 {
		req.Write.Expiry = time.Now().Add(ttl).UnixMilli()
	}
	if _, err := w.put(other, req); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
	w.cutOff(cut)
	live := own[0]
	if live == cut {
		live = own[1]
	}
	n := byte(2)
	change := func(x vclock.Write) {
		time.Sleep(10 * time.Millisecond)
		got, err := w.get(live, "k", 2)
		if err != nil {
			t.Fatal(err)
		}
		x.ID, x.Context = clientID(n), got.Object.Answer(0, false).Context
		n++
		if _, err := w.put(live, PutRequest{Key: "k", Write: x, HasContext: true}); err != nil {
			t.Fatal(err)
		}
	}
	later(func(i int) { change(value(fmt.Sprint("new ", i))) })
	change(vclock.Write{Deleted: true})
	w.comesBack(cut)
	time.Sleep(time.Minute)
	if got, err := w.get(cut, "k", 3); err != nil || len(values(got.Object)) != 0 {
		t.Errorf("a key that was deleted, every write of it acknowledged, reads %q, %v", values(got.Object), err)
	}
}

// A job deletes the key every night, always with the same Idempotency-Key. By day others write it: without a context, so that the last
// night's tombstone stays beside the value, or with that of a read, which replaces the tombstone.
func TestTheNextNightsDeleteDeletesAgain(t *testing.T) {
	for _, read := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			own, _ := w.primaries("k")
			for night := range 3 {
				time.Sleep(23*time.Hour + 30*time.Minute)
				put := PutRequest{Key: "k", Write: value("v"), HasContext: read}
				if read {
					got, err := w.get(own[1], "k", 2)
					if err != nil {
						t.Fatal(err)
					}
					put.Write.Context = got.Object.Answer(time.Now().UnixMilli(), false).Context
				}
				if _, err := w.put(own[1], put); err != nil {
					t.Fatal(err)
				}
				time.Sleep(30 * time.Minute)
				req := PutRequest{Key: "k", Write: vclock.Write{Deleted: true, ID: clientID(1)}}
				if _, err := w.put(own[0], req); err != nil {
					t.Fatal(err)
				}
				if got, err := w.get(own[1], "k", 2); err != nil || len(values(got.Object)) != 0 {
					t.Fatalf("after the delete of night %d the key reads %q, %v", night, values(got.Object), err)
				}
			}
		})
	}
}

// A request was applied while one primary was cut off. Two hours later that one is back, and takes a write that replaces the value.
// The request comes again: it was replaced a moment ago, and has no second effect.
func TestARequestIsRememberedThoughItsValueWasReplacedElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		w.cutOff(own[2])
		req := PutRequest{Key: "k", Write: value("old")}
		req.Write.ID = clientID(1)
		if _, err := w.put(own[0], req); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		got, err := w.get(own[0], "k", 2)
		if err != nil {
			t.Fatal(err)
		}
		w.comesBack(own[2])
		next := PutRequest{Key: "k", Write: value("new"), HasContext: true}
		next.Write.Context = got.Object.Answer(0, false).Context
		if _, err := w.put(own[2], next); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if res, err := w.put(own[0], req); err != nil || !res.Repeated {
			t.Errorf("repeated: %v, %v", res.Repeated, err)
		}
		if got, err := w.get(own[1], "k", 3); err != nil || len(values(got.Object)) != 1 {
			t.Errorf("the key reads %q, %v", values(got.Object), err)
		}
	})
}

// A key is read and written again a hundred times in a row. Some of the last requests come once more, and have no second effect.
func TestARetryToABusyKeyHasNoSecondEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		var sent []PutRequest
		for i := range 100 {
			got, err := w.get(own[0], "k", 2)
			if err != nil {
				t.Fatal(err)
			}
			req := PutRequest{Key: "k", Write: value(fmt.Sprint("v", i)), HasContext: true}
			req.Write.ID, req.Write.Context = clientID(byte(i*37)), got.Object.Answer(0, false).Context
			if _, err := w.put(own[0], req); err != nil {
				t.Fatal(err)
			}
			sent = append(sent, req)
			time.Sleep(10 * time.Millisecond)
		}
		for i := 98; i > 90; i-- {
			if res, err := w.put(own[1], sent[i]); err != nil || !res.Repeated {
				t.Errorf("request %d: repeated %v, %v", i, res.Repeated, err)
			}
		}
		if got, err := w.get(own[1], "k", 3); err != nil || len(values(got.Object)) != 1 {
			t.Errorf("the key reads %q, %v", values(got.Object), err)
		}
	})
}
