package coordinator

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// retryAsAPI does what the api does for a write that reads first.
func retryAsAPI(t *testing.T, w *world, n *testNode, req PutRequest) (PutResult, error) {
	got, err := n.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: req.Sloppy})
	if found, _ := got.Object.Applied(req.Write.ID); err != nil || !found {
		t.Fatal(found, err)
	}
	req.Found = &got
	return w.put(n, req)
}

// storedEverywhere has three replicas acknowledge x.
func storedEverywhere(t *testing.T, w *world) (own []*testNode, edge *testNode, req PutRequest) {
	own, edge = w.primaries("k")
	req = PutRequest{Key: "k", Write: value("x"), HasContext: true, W: 3}
	req.Write.ID = clientID(1)
	if _, err := w.put(own[0], req); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	req.W = 2
	return own, edge, req
}

// All replicas hold x. Between the retry's read and its confirmation, all nodes enter a round for another key.
func TestAFoundRetrySucceedsAcrossARoundForAnotherKey(t *testing.T) {
	for _, primary := range []bool{true, false} {
		t.Run(fmt.Sprint("primary=", primary), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 4)
				defer w.close()
				own, via, req := storedEverywhere(t, w)
				if primary {
					via = own[0]
				}
				via.begins = func() {
					for _, n := range w.nodes {
						n.enter("k", 1)
					}
				}
				if _, err := retryAsAPI(t, w, via, req); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// The confirmation gets past one full disk and past primaries that are down, and does not bring back a key that was reaped after its read.
func TestAFoundRetryAmongFailures(t *testing.T) {
	for _, failure := range []string{"full", "down", "reaped"} {
		t.Run(failure, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 5)
				defer w.close()
				own, edge, req := storedEverywhere(t, w)
				req.Sloppy = true
				edge.begins = func() {
					switch failure {
					case "full":
						own[0].full = errors.New("disk full")
					case "down":
						w.setDown(own[0], true)
						w.setDown(own[1], true)
					case "reaped":
						for _, n := range w.nodes {
							n.enter("k", 1)
							clear(n.records)
						}
					}
				}
				res, err := retryAsAPI(t, w, edge, req)
				synctest.Wait()
				if failure != "reaped" && (err != nil || !res.Repeated) {
					t.Error(res.Repeated, err)
				}
				for _, n := range own {
					if failure == "reaped" && len(n.values("k")) > 0 {
						t.Error("x is back")
					}
				}
			})
		})
	}
}

// An lww bucket, strict quorums, equal clocks. Attempt 1 of x reaches A alone, and so does a DELETE that replaces it. Attempt 2 reads B and C, and
// reaches C alone. Attempt 3 finds the request on A, and is acknowledged. Then a DELETE without context is acknowledged by A and B. C returns.
// Its copy is older than that DELETE, and must lose, with or without an Idempotency-Key on the DELETE.
func TestACutOffAttemptLosesToALaterDeleteUnderLWW(t *testing.T) {
	for name, id := range map[string]vclock.WriteID{"plain": {Key: [16]byte{3}}, "keyed": {Key: [16]byte{3}, Client: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 4)
				defer w.close()
				own, _ := w.primaries("k")
				b := own[1]
				x := value("x")
				x.ID, x.LastWriteWins = vclock.WriteID{Key: [16]byte{1}, Body: [16]byte{1}, Client: true}, true
				// via does a write while one node is out of reach. Unless it is to be acknowledged, only its reads get through.
				via := func(at, without int, acked bool, write vclock.Write) {
					t.Helper()
					w.setFault(func(_, to int, endpoint string) *fault {
						return &fault{Down: to == own[without].index || !acked && endpoint != EndpointRead}
					})
					if _, err := w.put(own[at], PutRequest{Key: "k", Write: write, W: 2, R: 2}); (err == nil) != acked {
						t.Fatalf("setup: acknowledged should be %v: %v", acked, err)
					}
					synctest.Wait()
					w.setFault(nil)
					time.Sleep(time.Minute) // suspicions end
				}
				via(0, 2, false, x)
				via(0, 2, false, vclock.Write{Deleted: true, LastWriteWins: true, ID: vclock.WriteID{Key: [16]byte{2}}})
				via(2, 0, false, x)
				via(0, 2, true, x)
				via(0, 2, true, vclock.Write{Deleted: true, LastWriteWins: true, ID: id})
				w.setFault(nil)
				got, err := b.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 3, LastWriteWins: true})
				if err != nil {
					t.Fatal(err)
				}
				if live := got.Object.Answer(time.Now().UnixMilli(), true).Live; len(live) > 0 {
					t.Errorf("PUT acknowledged, then DELETE acknowledged, and r=3 shows %q", live[0].Value)
				}
			})
		})
	}
}
