package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
)

func TestForwardIsRepeatedOnlyWhenCertainlyNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		for _, refusal := range []*fault{{Down: true}, {Err: peernet.ErrStopping}} {
			w.setFault(func(from, to int, endpoint string) *fault {
				f := refusal
				if endpoint == EndpointPut {
					refusal = nil
					return f
				}
				return nil
			})
			if _, err := w.put(other, PutRequest{Key: "k", Write: value("v1")}); err != nil {
				t.Fatalf("the next primary should have taken it: %v", err)
			}
		}
		w.setFault(func(from, to int, endpoint string) *fault {
			if endpoint == EndpointPut {
				return &fault{Broken: true}
			}
			return nil
		})
		w.takeCalls()
		q := quorumError(t, func() error { _, err := w.put(other, PutRequest{Key: "k", Write: value("v2")}); return err }())
		if q.Outcome != peer.Indeterminate {
			t.Fatalf("outcome %q", q.Outcome)
		}
		forwards := 0
		for _, c := range w.takeCalls() {
			if strings.HasSuffix(c, EndpointPut) {
				forwards++
			}
		}
		if forwards != 1 {
			t.Fatalf("%d forwards", forwards)
		}
		synctest.Wait()
		if v := own[0].values("k"); len(v) != 3 {
			t.Fatalf("the write whose answer was lost must be there, once: %v", v)
		}
	})
}

func TestFullPrimaryLetsAnotherCoordinate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		own[0].full = replica.ErrFull
		for _, n := range []*testNode{own[0], other} {
			if res, err := w.put(n, PutRequest{Key: "k", Write: value("v")}); err != nil || res.Coordinator == own[0].id {
				t.Fatalf("%+v, %v", res, err)
			}
		}
		own[1].full, own[2].full = replica.ErrFull, replica.ErrFull
		_, err := w.put(other, PutRequest{Key: "k", Write: value("v")})
		if q := quorumError(t, err); q.Cause != peer.CauseFull || q.Outcome != peer.None {
			t.Fatalf("%+v", q)
		}
	})
}

func TestForwardToAFrozenPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, withID := range []bool{false, true} {
			w := newWorld(t, 5)
			_, other := w.primaries("k")
			frozen := other.c.peers.Nearest(w.first, w.ring.Primaries(other.key("k").Partition))[0]
			w.setFault(func(_, to int, _ string) *fault {
				if w.nodes[to].id == frozen {
					return &fault{Lost: true}
				}
				return nil
			})
			req := PutRequest{Key: "k", Write: value("v"), Sloppy: true}
			if withID {
				req.Write.ID = clientID(1)
			}
			start := time.Now()
			_, err := w.put(other, req)
			if took := time.Since(start); took > 1900*time.Millisecond {
				t.Errorf("client id %v: took %v", withID, took)
			}
			switch {
			case withID && err != nil:
				t.Errorf("with a client's id: %v", err)
			case !withID:
				if q := quorumError(t, err); q.Outcome != peer.Indeterminate {
					t.Errorf("%+v", q)
				}
			}
			w.close()
		}
	})
}

func TestLaterTryDoesNotSpeakForAnEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		_, other := w.primaries("k")
		first := other.c.peers.Nearest(w.first, w.ring.Primaries(other.key("k").Partition))[0]
		w.setFault(func(_, to int, endpoint string) *fault {
			if w.nodes[to].id == first && endpoint == EndpointPut {
				w.down[first] = true // from now on, for everybody
				return &fault{Broken: true}
			}
			return nil
		})
		req := PutRequest{Key: "k", Write: value("v"), W: 3}
		req.Write.ID = clientID(1)
		_, err := w.put(other, req)
		if q := quorumError(t, err); q.Outcome != peer.Indeterminate {
			t.Fatalf("%+v", q)
		}
		synctest.Wait()
		if v := w.nodes[first[0]-1].values("k"); len(v) != 1 {
			t.Fatalf("the first primary should hold it: %v", v)
		}
	})
}
