package reaper

import (
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/ring"
)

// ringWithOwnN is a later layout, in which a bucket has an n of its own, and with it partitions of its own.
func ringWithOwnN(t *testing.T, bucket string) *ring.Ring {
	l := makeRing(2).Layout()
	l.Buckets = []ring.BucketN{{Bucket: bucket, N: 2}}
	rg, err := ring.New(l, 3)
	if err != nil {
		t.Fatal(err)
	}
	return rg
}

// While a round is open, the bucket of its keys gets an n of its own. Members refuse a request that names keys of another
// partition, and the round could never be ended: its slot would be lost, and the partition reaped no more.
func TestARoundEndsThoughItsKeysLeaveThePartition(t *testing.T) {
	for _, ph := range []phase{entering, removing, striking} {
		t.Run(ph.String(), func(t *testing.T) {
			f := newFake()
			f.add(2) // of bucket b
			x := intent{epoch: 1, round: 5, phase: ph, keys: f.candidates}
			if ph == striking {
				x.keys, x.struck = nil, f.candidates
			}
			f.files[slotName(3)] = x.encode()
			f.ring = ringWithOwnN(t, "b")
			r, err := New(f.deps(), Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			r.visit(t.Context(), 0)
			if st := r.Status(); len(st.Open) != 0 || r.used[3] {
				t.Errorf("open %+v, waits %+v", st.Open, st.Waiting)
			}
			if f.round != 5 {
				t.Errorf("members are in round %d", f.round)
			}
		})
	}
}

// The keys that stay in the partition are unmarked.
func TestKeysThatStayInThePartitionAreUnmarked(t *testing.T) {
	f := newFake()
	f.add(2)
	f.marks = map[replica.Key]uint64{}
	for _, s := range f.candidates {
		f.marks[s.Key] = 5
	}
	f.round = 5
	f.files[slotName(0)] = (&intent{epoch: 1, round: 5, phase: removing, keys: f.candidates}).encode()
	f.ring = ringWithOwnN(t, "other")
	r, err := New(f.deps(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.visit(t.Context(), 0)
	if len(f.marks) != 0 {
		t.Errorf("marked still: %v", f.marks)
	}
}
