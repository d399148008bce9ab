package survey

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

func id(i int) ring.NodeID { return ring.NodeID{15: byte(i)} }

// ringOf has 16 partitions, N=3, and the members n1, n2 and so on.
func ringOf(t testing.TB, epoch uint64, members int) *ring.Ring {
	t.Helper()
	l := ring.Layout{Cluster: "c", ClusterID: [16]byte{1}, Epoch: epoch, Partitions: 16, N: 3}
	for i := 1; i <= members; i++ {
		l.Members = append(l.Members, ring.Member{ID: id(i), Name: fmt.Sprint("n", i), Weight: 1})
	}
	r, err := ring.New(l, l.N)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// surveyor is that of n1. Each call takes 10 ms, and a report 5 ms more. An answer is a Report, its bytes, an error, or a delay.
func surveyor(t testing.TB, answers map[int]any, rings ...*ring.Ring) *Surveyor {
	e, err := ring.NewEpochs(rings, rings[0].Epoch(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return &Surveyor{
		Self: id(1), Ping: "ping", Epochs: func() *ring.Epochs { return e },
		Alive: func(m ring.NodeID) bool { return answers[int(m[15])] != errDead },
		Own:   func() Report { r, _ := answers[1].(Report); return r },
		Call: func(ctx context.Context, to ring.NodeID, endpoint string, _ []byte) ([]byte, error) {
			if time.Sleep(10 * time.Millisecond); endpoint == "ping" {
				return nil, nil
			}
			time.Sleep(5 * time.Millisecond)
			switch a := answers[int(to[15])].(type) {
			case []byte:
				return a, nil
			case error:
				if a == errFrozen {
					<-ctx.Done()
				}
				return nil, a
			default:
				return json.Marshal(a)
			}
		},
	}
}

var (
	errDead, errFrozen = errors.New("dead"), errors.New("frozen")
	errOlder           = peer.Refuse(peer.CodeUnknownEndpoint, "no such endpoint")
)

func doubts(reason Reason, partitions ...int) Report {
	return Report{Doubts: map[Reason][]int{reason: partitions}}
}

func TestTheNumber(t *testing.T) {
	two, three, four, five := ringOf(t, 1, 2), ringOf(t, 1, 3), ringOf(t, 2, 4), ringOf(t, 1, 5)
	for name, c := range map[string]struct {
		rings   []*ring.Ring
		answers map[int]any
		want    []Cause
	}{
		"healthy":          {[]*ring.Ring{five}, nil, nil},
		"one of five dead": {[]*ring.Ring{five}, map[int]any{4: errDead}, []Cause{{Silent, []string{"n4"}, five.Owns(id(4))}}},
		"frozen, and held for alive": {[]*ring.Ring{three}, map[int]any{3: errFrozen, 2: doubts(Uncompared, 1, 2)},
			[]Cause{{Silent, []string{"n3"}, 16}}},
		"garbage": {[]*ring.Ring{three}, map[int]any{2: []byte("{")}, []Cause{{Silent, []string{"n2"}, 16}}},
		"a partition counts once": {[]*ring.Ring{three}, map[int]any{1: doubts(Hints, 1, 2), 2: doubts(Damaged, 2), 3: doubts(Hints, 1, 3, -1, 16)},
			[]Cause{{Damaged, []string{"n2"}, 1}, {Hints, []string{"n1", "n3"}, 2}}},
		"a reason of a later program": {[]*ring.Ring{three}, map[int]any{2: doubts("new", 7)}, []Cause{{Uncompared, []string{"n2"}, 1}}},
		"a member joins":              {[]*ring.Ring{three, four}, nil, nil},
		"a joiner dies": {[]*ring.Ring{three, four}, map[int]any{4: errDead},
			[]Cause{{Silent, []string{"n4"}, four.Owns(id(4))}}},
		"two members":            {[]*ring.Ring{two}, nil, []Cause{{FewMembers, []string{}, 16}}},
		"the third member joins": {[]*ring.Ring{two, ringOf(t, 2, 3)}, nil, []Cause{{Copying, []string{}, 16}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				want := &Replication{UnderReplicated: new(0), Partitions: 16, Causes: c.want}
				for _, cause := range c.want {
					*want.UnderReplicated += cause.Partitions
				}
				if diff := cmp.Diff(want, surveyor(t, c.answers, c.rings...).Take(ctx).Replication); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
			})
		})
	}
}

// An older program cannot report its damage, so nobody may say that all is well.
func TestOlderMembersLeaveTheNumberUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := map[int]any{3: errOlder}
		s := surveyor(t, answers, ringOf(t, 1, 3))
		got := s.Take(t.Context())
		if diff := cmp.Diff(&Replication{Partitions: 16, Older: []string{"n3"}}, got.Replication); diff != "" {
			t.Error(diff)
		}
		for i, want := range []time.Duration{0, 10 * time.Millisecond, 10 * time.Millisecond} {
			if m := got.Members[id(i+1)]; m.RoundTrip != want {
				t.Errorf("the round trip to %s is %s, want %s", m.Name, m.RoundTrip, want)
			}
		}
		answers[2] = doubts(Damaged, 5)
		if n := s.Take(t.Context()).Replication.UnderReplicated; n == nil || *n != 1 {
			t.Errorf("the damage that n2 reports counts as %v", n)
		}
	})
}
