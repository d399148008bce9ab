package strong

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func examples() (call, report, forwarded, conducted) {
	op := register.Op{
		Kind: register.Add, Value: []byte("v"), ContentType: "text/plain", TTL: time.Second, Expiry: 5, Delta: -3, Min: new(int64(0)), Max: new(int64(9)),
		Match: &register.Versions{List: []uint64{256, 512}}, NoneMatch: &register.Versions{Any: true}, Retry: true, Since: 7,
	}
	op.Identify("key")
	object := (&register.Proposer{Op: put("v")}).Propose(256, register.Found{}).Object
	answer := register.Answer{Verdict: register.Mismatch, Found: true, Version: 1, Fence: 2, Number: -3, Repeated: true, Value: []byte("v"), ContentType: "a/b", Expiry: 4, Modified: 5}
	return call{register.Accepting, 1, 2, "b", "k", vclock.Digest{3}, 256, object, true},
		report{register.Report{Object: object, Before: 1, Clock: 2}, 3, true, true},
		forwarded{Request{Bucket: "b", Key: "k", Op: op}, 4, time.Second},
		conducted{
			Result{answer, 2, 3, ring.NodeID{1}}, &peer.QuorumError{
				Cause: peer.CauseFull, Outcome: peer.Indeterminate, Required: 2, Acked: 1, N: 3, Reason: "why",
				Replicas: []peer.ReplicaOutcome{{Node: ring.NodeID{2}, Name: "n2", Role: "primary", Outcome: peer.WordFull, Detail: "no room"}},
			},
			[]peer.TraceEvent{{At: 1, Node: ring.NodeID{3}, Kind: "vote", Detail: "x"}},
		}
}

func TestMessagesKeepAllFields(t *testing.T) {
	c, r, f, d := examples()
	same := func(want any) func(any, error) {
		return func(got any, err error) {
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v\nwant %+v", got, err, want)
			}
		}
	}
	same(c)(decodeCall(c.encode()))
	same(r)(decodeReport(r.encode()))
	same(f)(decodeForwarded(f.encode()))
	same(d)(decodeConducted(d.encode()))
}

// stable fails if a message that was read changes when it is written and read again.
func stable[M any](t *testing.T, b []byte, decode func([]byte) (M, error), encode func(*M) []byte) {
	m, err := decode(b)
	if err != nil {
		return
	}
	again, err := decode(encode(&m))
	if err != nil || !bytes.Equal(encode(&m), encode(&again)) {
		t.Errorf("%+v became %+v, %v", m, again, err)
	}
}

func FuzzMessages(f *testing.F) {
	c, r, w, d := examples()
	for _, b := range [][]byte{c.encode(), r.encode(), w.encode(), d.encode()} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		stable(t, b, decodeCall, (*call).encode)
		stable(t, b, decodeReport, (*report).encode)
		stable(t, b, decodeForwarded, (*forwarded).encode)
		stable(t, b, decodeConducted, (*conducted).encode)
	})
}
