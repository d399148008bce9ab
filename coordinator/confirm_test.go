package coordinator

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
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
