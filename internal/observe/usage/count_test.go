package usage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

func id(i int) ring.NodeID { return ring.NodeID{15: byte(i)} }

// epochsOf has 16 partitions and N=3. The bucket "single" has n=1. The members beyond the fifth are in another region.
func epochsOf(t *testing.T, members ...int) *ring.Epochs {
	var rings []*ring.Ring
	for epoch, n := range members {
		l := ring.Layout{Cluster: "c", ClusterID: [16]byte{1}, Epoch: uint64(epoch + 1), Partitions: 16, N: 3}
		l.Buckets = []ring.BucketN{{Bucket: "single", N: 1}}
		for i := 1; i <= n; i++ {
			m := ring.Member{ID: id(i), Name: fmt.Sprint("n", i), Weight: 1}
			if i > 5 {
				m.Region = "far"
			}
			l.Members = append(l.Members, m)
		}
		r, err := ring.New(l, l.N)
		if err != nil {
			t.Fatal(err)
		}
		rings = append(rings, r)
	}
	e, err := ring.NewEpochs(rings, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// counterOf returns a member's counter. Each bucket has one key of 100 bytes in each of its partitions.
func counterOf(t *testing.T, self ring.NodeID, e *ring.Epochs, states map[byte]string) *Counter {
	return &Counter{
		Self: self, Epochs: func() *ring.Epochs { return e }, Alive: func(m ring.NodeID) bool { return states[m[15]] != "down" },
		Call: func(ctx context.Context, to ring.NodeID, _ string, body []byte) ([]byte, error) {
			switch states[to[15]] {
			case "down", "not needed":
				t.Errorf("n%d was asked", to[15])
			case "older":
				return nil, errors.New("no such endpoint")
			case "frozen":
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return counterOf(t, to, e, states).Serve(ctx, self, body)
		},
		Own: func(buckets []string, partitions []int, _ int) ([]replica.Usage, []int) {
			if states[self[15]] == "filling" {
				partitions = nil
			}
			sums := make([]replica.Usage, len(buckets))
			for i, bucket := range buckets {
				for _, p := range partitions {
					if first, end := e.Reading().PartitionsOf(bucket); first <= p && p < end {
						sums[i] = sums[i].Add(replica.Usage{Keys: 1, Bytes: 100})
					}
				}
			}
			return sums, partitions
		},
	}
}

func TestEachKeyCountsOnce(t *testing.T) {
	buckets := []string{"single"}
	for i := range maxBuckets + 1 {
		buckets = append(buckets, fmt.Sprint("b", i))
	}
	for name, c := range map[string]struct {
		members     []int
		states      map[byte]string
		singleWhole bool
	}{
		"all up":               {[]int{5}, nil, true},
		"a member joins":       {[]int{4, 5}, map[byte]string{5: "not needed"}, true},
		"down and older":       {[]int{5}, map[byte]string{2: "down", 3: "older"}, false},
		"filling and frozen":   {[]int{5}, map[byte]string{1: "filling", 4: "frozen"}, false},
		"regions":              {[]int{8}, map[byte]string{6: "not needed", 7: "not needed", 8: "not needed"}, true},
		"the far region helps": {[]int{8}, map[byte]string{2: "down", 3: "down", 4: "down", 5: "down"}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			figures := counterOf(t, id(1), epochsOf(t, c.members...), c.states).Count(t.Context(), buckets)
			for i, bucket := range buckets {
				f := figures[i]
				if keys, bytes := f.Estimate(); keys != 16 || bytes != 1600 || f.Complete() != (i > 0 || c.singleWhole) {
					t.Fatalf("%s: bucket %s has %+v", name, bucket, f)
				}
			}
		})
	}
}

func TestAMemberDeclinesPartitionsOfAnotherLayout(t *testing.T) {
	e := epochsOf(t, 5)
	q := question{buckets: []string{"b"}, ringSize: 48}
	for p := range q.ringSize {
		q.partitions = append(q.partitions, p)
	}
	if got := counterOf(t, id(1), e, nil).countOwn(q).counted; !slices.Equal(got, e.Held(id(1))) {
		t.Errorf("counted %v, holds %v", got, e.Held(id(1)))
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(question{[]string{"a", "b"}, []int{0, 7}, 16}.encode())
	f.Add(question{nil, []int{-1}, 16}.encode())
	f.Add(answer{[]replica.Usage{{}, {Keys: 1, Bytes: 2, Expired: 3}}, []int{7}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := decodeQuestion(b); err == nil && (len(q.buckets) > maxBuckets || slices.Min(append(q.partitions, 0)) < 0) {
			t.Errorf("accepted %+v", q)
		}
		if a, err := decodeAnswer(b, 2); err == nil {
			if again, err := decodeAnswer(a.encode(), 2); err != nil || !slices.Equal(again.sums, a.sums) {
				t.Errorf("%+v came back as %+v, %v", a, again, err)
			}
		}
	})
}
