package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// Two clients replace the value of a key (replace=true), each with its own Idempotency-Key, while the nodes do not hear each
// other: each write is on its coordinator alone. Then both repeat the request through the other's node. Each retry reads the
// other's first copy, and replaces it. Both retries are acknowledged.
func TestReplacesThatAreRepeatedCrosswiseLeaveAValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		read := func(n *testNode) vclock.Context { // what readFirst in package kv does for replace=true
			got, err := w.get(n, "k", 2)
			if err != nil {
				t.Fatal(err)
			}
			return got.Object.Answer(time.Now().UnixMilli(), false).Context
		}
		request := func(id byte, v string, c vclock.Context) PutRequest {
			req := PutRequest{Key: "k", Write: value(v)}
			req.Write.ID, req.Write.Context = clientID(id), c
			return req
		}
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("zero"), W: 3}); err != nil {
			t.Fatal(err)
		}
		w.setFault(func(_, _ int, endpoint string) *fault {
			if endpoint == EndpointMerge {
				return &fault{Lost: true}
			}
			return nil
		})
		a, b := read(own[0]), read(own[1])
		if _, err := w.put(own[0], request(1, "a", a)); err == nil {
			t.Fatal("acknowledged by one replica")
		}
		// The line between the two is still slow, so that each asks the third replica.
		slow := func(merge time.Duration) func(from, to int, endpoint string) *fault {
			return func(from, to int, endpoint string) *fault {
				switch {
				case endpoint == EndpointMerge && merge == 0:
					return &fault{Lost: true}
				case endpoint == EndpointMerge:
					return &fault{Delay: merge}
				case from != own[2].index && to != own[2].index:
					return &fault{Delay: 500 * time.Millisecond}
				}
				return nil
			}
		}
		w.setFault(slow(0))
		if _, err := w.put(own[1], request(2, "b", b)); err == nil {
			t.Fatal("acknowledged by one replica")
		}
		time.Sleep(20 * time.Second)
		w.setFault(slow(100 * time.Millisecond))
		a, b = read(own[1]), read(own[0])
		done := make(chan error, 2)
		go func() { _, err := w.put(own[1], request(1, "a", a)); done <- err }()
		go func() { _, err := w.put(own[0], request(2, "b", b)); done <- err }()
		for range 2 {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		w.setFault(nil)
		time.Sleep(time.Minute)
		got, err := w.get(own[2], "k", 3)
		if err != nil {
			t.Fatal(err)
		}
		if v := values(got.Object); len(v) == 0 {
			t.Errorf("two writes were acknowledged, nobody deleted anything, and the key reads %q", v)
		}
	})
}

// A request with a ttl of two hours reaches one replica, which is cut off. The client sends it again two and a half hours later, and
// has success: the value is to live for two hours more. The first replica comes back, and takes a write without a context before it has
// heard of that. In its copy the value has expired long ago, so it drops it, and with it the other copies of the same dot.
func TestAnExpiredFirstCopyLeavesTheSecondOneAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		request := func() PutRequest {
			req := PutRequest{Key: "k", Write: value("mine")}
			req.Write.ID, req.Write.Expiry = clientID(1), time.Now().Add(2*time.Hour).UnixMilli()
			return req
		}
		w.setFault(func(_, _ int, endpoint string) *fault {
			if endpoint == EndpointMerge {
				return &fault{Lost: true}
			}
			return nil
		})
		if _, err := w.put(own[0], request()); err == nil {
			t.Fatal("acknowledged by one replica")
		}
		w.cutOff(own[0])
		time.Sleep(150 * time.Minute)
		if _, err := w.put(own[1], request()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(40 * time.Minute)
		w.comesBack(own[0])
		time.Sleep(time.Second)
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("other")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		got, err := w.get(own[1], "k", 3)
		if err != nil {
			t.Fatal(err)
		}
		if live := got.Object.Answer(time.Now().UnixMilli(), false).Live; len(live) != 2 {
			t.Errorf("%d values, want the acknowledged one, which has 79 minutes to live, beside the other", len(live))
		}
	})
}

// As TestARetryThroughTheLastReplicaDoesNotWinOverALaterWrite: the replica that missed a request and what replaced it is the last one. But
// somebody has written since, so that there are hints, and the read counts one. The retry is not refused, and wins over all that came later.
func TestARetryDoesNotWinOverALaterWriteByAHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, _ := w.primaries("k")
		write := func(n *testNode, v string, id byte) error {
			req := PutRequest{Key: "k", Sloppy: true, Write: vclock.Write{Value: []byte(v), LastWriteWins: true}}
			if id > 0 {
				req.Write.ID = clientID(id)
			}
			_, err := w.put(n, req)
			time.Sleep(time.Second)
			return err
		}
		w.setFault(func(_, to int, endpoint string) *fault { // the third replica is slow, and misses both
			if to == own[2].index && endpoint == EndpointMerge {
				return &fault{Lost: true}
			}
			return nil
		})
		if err := write(own[0], "first", 1); err != nil {
			t.Fatal(err)
		}
		if err := write(own[0], "later", 0); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		w.setFault(nil)
		w.setDown(own[0], true)
		w.setDown(own[1], true)
		if err := write(own[2], "latest", 0); err != nil {
			t.Fatal(err)
		}
		err := write(own[2], "first", 1)
		w.setDown(own[0], false)
		w.setDown(own[1], false)
		time.Sleep(time.Second)
		got, gotErr := w.get(own[0], "k", 3)
		if gotErr != nil {
			t.Fatal(gotErr)
		}
		if live := got.Object.Answer(0, true).Live; len(live) != 1 || string(live[0].Value) != "latest" {
			t.Errorf("the retry ended with %v, and the key reads %q, want the latest value", err, live[0].Value)
		}
	})
}

// A job sends "on" with the same Idempotency-Key now and then, and a client has read that value. It is deleted, and its tombstone removed. Two
// days later the client writes with its old context, and half an hour after that the job sends "on" again. After a day that is a new write.
func TestAnOldContextRemindsNobodyOfAForgottenRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		on := PutRequest{Key: "k", Write: value("on")}
		on.Write.ID = clientID(1)
		if _, err := w.put(own[0], on); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		got, err := w.get(own[0], "k", 2)
		if err != nil {
			t.Fatal(err)
		}
		old := PutRequest{Key: "k", Write: value("client"), HasContext: true}
		old.Write.Context = got.Object.Answer(time.Now().UnixMilli(), false).Context
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: vclock.Write{Deleted: true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		for _, n := range own { // reaped
			n.mu.Lock()
			delete(n.records, n.key("k"))
			n.mu.Unlock()
		}
		time.Sleep(48 * time.Hour)
		if _, err := w.put(own[0], old); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Minute)
		res, err := w.put(own[0], on)
		if err != nil {
			t.Fatal(err)
		}
		if got, err = w.get(own[0], "k", 2); err != nil || len(values(got.Object)) != 2 {
			t.Errorf("repeated: %v; the key reads %q, %v, want the acknowledged \"on\" beside the client's", res.Repeated, values(got.Object), err)
		}
	})
}

// Two clients replace the value of a key (replace=true), each with its own Idempotency-Key. The first attempt of x stays on node a. That of y is on
// node b, and late on its way to c. y is sent again through a, which finds x on itself alone, and whose disk then stalls for a moment. Now the late
// message comes to c, and x is sent again through c, which finds y on two of three replicas. Both second attempts are acknowledged.
func TestTwoReplacesAndALateMessageLeaveAValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		replace := func(n *testNode, id byte, v string) error { // what readFirst in package kv does
			got, err := w.get(n, "k", 2)
			if err != nil {
				t.Fatal(err)
			}
			req := PutRequest{Key: "k", Write: value(v)}
			req.Write.ID, req.Write.Context = clientID(id), got.Object.Answer(time.Now().UnixMilli(), false).Context
			_, err = w.put(n, req)
			return err
		}
		if _, err := w.put(a, PutRequest{Key: "k", Write: value("zero"), W: 3}); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		w.setFault(func(from, to int, endpoint string) *fault {
			merge := endpoint == EndpointMerge
			between := func(m, n *testNode) bool { return from == m.index && to == n.index || from == n.index && to == m.index }
			switch {
			case merge && time.Since(began) < time.Second && from == a.index: // x, first attempt
				return &fault{Lost: true}
			case merge && time.Since(began) < 4*time.Second && from == b.index && to == a.index: // y, first attempt
				return &fault{Lost: true}
			case merge && time.Since(began) < 4*time.Second && from == b.index && to == c.index:
				return &fault{Delay: 4 * time.Second}
			case merge && between(c, a):
				return &fault{Delay: 800 * time.Millisecond}
			case between(a, b), from == c.index && to == a.index:
				return &fault{Delay: 200 * time.Millisecond}
			case between(a, c):
				return &fault{Delay: 5 * time.Millisecond}
			}
			return nil
		})
		if replace(a, 1, "x") == nil {
			t.Fatal("x is acknowledged by one replica")
		}
		if time.Sleep(100 * time.Millisecond); replace(b, 2, "y") == nil {
			t.Fatal("y is acknowledged by one replica")
		}
		time.Sleep(5800*time.Millisecond - time.Since(began))
		a.minting = func() { time.Sleep(600 * time.Millisecond) }
		done := make(chan error, 1)
		go func() { done <- replace(a, 2, "y") }()
		time.Sleep(6250*time.Millisecond - time.Since(began))
		if err := replace(c, 1, "x"); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		w.setFault(nil)
		time.Sleep(time.Minute)
		got, err := w.get(c, "k", 3)
		if err != nil {
			t.Fatal(err)
		}
		if live := got.Object.Answer(time.Now().UnixMilli(), false).Live; len(live) == 0 {
			t.Error("two writes were acknowledged, nobody deleted anything, and the key is empty")
		}
	})
}

// A client replaces the value of a key every ten seconds (replace=true), each time with a new Idempotency-Key. Nothing is taken out of the key's
// clock while a member is down.
func TestAKeyIsReplacedManyTimes(t *testing.T) {
	for _, c := range []struct{ r, down int }{{2, 0}, {2, 1}, {2, 2}, {1, 0}} {
		t.Run(fmt.Sprintf("r=%d, %d of 3 primaries down", c.r, c.down), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 6)
				defer w.close()
				own, _ := w.primaries("k")
				if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("zero"), W: 3}); err != nil {
					t.Fatal(err)
				}
				for _, n := range own[3-c.down:] {
					w.setDown(n, true)
				}
				for i := range 300 {
					got, err := own[0].c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: c.r, Sloppy: true}) // what readFirst in package kv does
					if err != nil {
						t.Fatal(err)
					}
					req := PutRequest{Key: "k", Write: value("v"), R: c.r, Sloppy: true}
					req.Write.ID = vclock.WriteID{Key: [16]byte{byte(i), byte(i >> 8)}, Body: [16]byte{1}, Client: true}
					req.Write.Context = got.Object.Answer(time.Now().UnixMilli(), false).Context
					if _, err := w.put(own[0], req); err != nil {
						t.Fatalf("write %d: %v", i, err)
					}
					time.Sleep(10 * time.Second)
				}
			})
		})
	}
}

// Two of three primaries are down, or all, and enough nodes are alive. A new key can be written without an Idempotency-Key, and not with one.
func TestANewKeyIsWrittenThoughPrimariesAreDown(t *testing.T) {
	for down := 2; down <= 3; down++ {
		for _, id := range []byte{0, 1} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 6)
				defer w.close()
				own, other := w.primaries("k")
				for _, n := range own[:down] {
					w.setDown(n, true)
				}
				req := PutRequest{Key: "k", Write: value("v"), Sloppy: true}
				if id > 0 {
					req.Write.ID = clientID(id)
				}
				if _, err := w.put(other, req); err != nil {
					t.Errorf("%d primaries down, with an Idempotency-Key: %v; %v", down, id > 0, err)
				}
				time.Sleep(time.Second)
			})
		}
	}
}
