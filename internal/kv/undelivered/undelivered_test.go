package undelivered

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

func ids(numbers ...byte) (out []ring.NodeID) {
	for _, n := range numbers {
		out = append(out, ring.NodeID{n})
	}
	return out
}

// fake is a member. It holds hints for the targets until the time has passed.
type fake struct {
	down, frozen, older bool
	targets             []ring.NodeID
	until               time.Duration
}

const patience = 5 * time.Second

var anns = replica.KeyRange{Bucket: "b", Prefix: "ann/", Before: "z"}

// finder returns the Finder of member 1 of 4.
func finder(t *testing.T, members map[byte]fake) *Finder {
	l := ring.Layout{Cluster: "c", ClusterID: [16]byte{1}, Epoch: 1, Partitions: 16, N: 3}
	for _, id := range ids(1, 2, 3, 4) {
		l.Members = append(l.Members, ring.Member{ID: id, Name: fmt.Sprint("n", id[0]), Weight: 1})
	}
	r, err := ring.New(l, l.N)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ring.NewEpochs([]*ring.Ring{r}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	own := func(m fake) func(context.Context, replica.KeyRange) ([]ring.NodeID, error) {
		return func(_ context.Context, r replica.KeyRange) ([]ring.NodeID, error) {
			if r.After = ""; r != anns || time.Since(begin) >= m.until {
				return nil, nil
			}
			return m.targets, nil
		}
	}
	return New(Deps{
		Self: ring.NodeID{1}, Epochs: func() *ring.Epochs { return e }, Own: own(members[1]),
		Up: func(_ *ring.Epochs, id ring.NodeID) bool { return !members[id[0]].down },
		Call: func(ctx context.Context, to ring.NodeID, _ string, body []byte) ([]byte, error) {
			switch m := members[to[0]]; {
			case m.frozen || m.down:
				<-ctx.Done()
				return nil, ctx.Err()
			case m.older:
				return nil, peer.Refuse(peer.CodeUnknownEndpoint, "unknown")
			default:
				return New(Deps{Own: own(m)}).Serve(ctx, ring.NodeID{1}, body)
			}
		},
	})
}

func await(t *testing.T, f *Finder, r replica.KeyRange) (Result, time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	begin := time.Now()
	res := f.Await(ctx, r)
	return res, time.Since(begin)
}

func TestAwait(t *testing.T) {
	holds := func(until time.Duration, target byte) fake { return fake{targets: ids(target), until: until} }
	for name, c := range map[string]struct {
		members map[byte]fake
		want    Result
		took    time.Duration
	}{
		"no hints":               {},
		"hints arrive":           {map[byte]fake{2: holds(3*time.Second, 3)}, Result{}, 3 * time.Second},
		"own hints arrive":       {map[byte]fake{1: holds(time.Second, 3)}, Result{}, time.Second},
		"moved hints arrive":     {map[byte]fake{2: holds(time.Second, 9)}, Result{}, time.Second},
		"hints stay":             {map[byte]fake{2: holds(time.Hour, 3)}, Result{Missing: ids(2)}, patience},
		"a member is down":       {map[byte]fake{3: {down: true}}, Result{ids(3), true}, 0},
		"a member is frozen":     {map[byte]fake{3: {frozen: true}}, Result{ids(3), true}, askLimit},
		"a member is older":      {map[byte]fake{3: {older: true}}, Result{Missing: ids(3)}, 0},
		"the target is down":     {map[byte]fake{2: holds(time.Hour, 3), 3: {down: true}}, Result{ids(2, 3), true}, 0},
		"the target is older":    {map[byte]fake{2: holds(time.Second, 3), 3: {older: true}}, Result{Missing: ids(3)}, time.Second},
		"another member is down": {map[byte]fake{2: holds(time.Second, 3), 4: {down: true}}, Result{ids(4), true}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got, took := await(t, finder(t, c.members), anns); !reflect.DeepEqual(got, c.want) || took != c.took {
				t.Errorf("%s: %+v after %v, want %+v after %v", name, got, took, c.want, c.took)
			}
		})
	}
}

func TestContinuationsDoNotWaitAgainForHintsThatAreStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := finder(t, map[byte]fake{2: {targets: ids(3), until: time.Hour}})
		rest := anns
		rest.After = "ann/5"
		expect := func(r replica.KeyRange, want time.Duration) {
			t.Helper()
			if got, took := await(t, f, r); !slices.Equal(got.Missing, ids(2)) || took != want {
				t.Errorf("%+v after %v, want it after %v", got, took, want)
			}
		}
		expect(rest, patience)
		expect(rest, 0)
		expect(anns, patience)
		time.Sleep(restAfterVainWait)
		expect(rest, patience)
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(encodeQuestion(anns))
	f.Add(encodeAnswer(ids(1, 2)))
	f.Add(encodeAnswer(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := decodeQuestion(b); err == nil {
			if again, err := decodeQuestion(encodeQuestion(r)); err != nil || again != r {
				t.Fatalf("%+v, then %+v: %v", r, again, err)
			}
		} else if !errors.Is(err, wire.ErrMalformed) {
			t.Fatal(err)
		}
		if targets, err := decodeAnswer(b); err == nil {
			if again, err := decodeAnswer(encodeAnswer(targets)); err != nil || !slices.Equal(again, targets) {
				t.Fatalf("%v, then %v: %v", targets, again, err)
			}
		} else if !errors.Is(err, wire.ErrMalformed) {
			t.Fatal(err)
		}
	})
}
