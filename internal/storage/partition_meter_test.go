package storage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

func TestMeterFollowsABucket(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, Partitions: 2, MinFree: 1})
	awaitContents(t, s)
	for i := range 10 {
		put(t, s, replica.Key{Partition: i % 2, Bucket: "large", Key: fmt.Sprint(i)}, noise("x", 1000))
		put(t, s, replica.Key{Bucket: "a", Key: fmt.Sprint(i)}, "x")
	}
	m := s.NewMeter()
	check := func(when string, err error, partitions []int, ringSize int, keys int64) {
		t.Helper()
		sums, counted := m.Count([]string{"none", "large"}, partitions, ringSize)
		if u := sums[1]; err != nil || len(counted) != 2 || sums[0].Keys != 0 || u.Keys != keys || u.Bytes < 1000*keys || u.Bytes > 1200*keys {
			t.Errorf("%s: %+v in %v, want %d keys (%v)", when, sums, counted, keys, err)
		}
	}
	check("with a partition that the store lacks", nil, []int{0, 1, 2}, 4, 10)
	if got := m.Largest(1); !slices.Equal(got, []string{"large"}) {
		t.Errorf("the largest: %v", got)
	}
	_, _, err := s.Mint(t.Context(), replica.Key{Bucket: "large", Key: "0"}, vclock.Write{Deleted: true, LastWriteWins: true}, nil)
	check("after a delete", err, []int{0, 1}, 2, 9)
	check("in its own partitions", s.Number(t.Context(), []string{"large"}), []int{2, 3}, 4, 9)
	check("in its former partitions", nil, []int{0, 1}, 4, 0)
	check("for a caller with the older ring", nil, []int{0, 1}, 2, 9)
	check("after a drop", s.Drop(t.Context(), []int{3}), []int{2, 3}, 4, 4)
}

func TestMeterLeavesOutExpiredValues(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, Partitions: 3, MinFree: 1})
	awaitContents(t, s)
	const keys = sampleRecords * 3 / 2 // the third partition is not read
	now := time.Now()
	for i := range keys {
		w := vclock.Write{Value: []byte("v"), Expiry: now.Add(time.Duration(1+i%2) * time.Hour).UnixMilli()}
		if _, _, err := s.Mint(t.Context(), replica.Key{Partition: i % 3, Bucket: "b", Key: fmt.Sprint(i)}, w, nil); err != nil {
			t.Fatal(err)
		}
	}
	m := s.NewMeter()
	for after, want := range map[time.Duration]int64{0: keys, 90 * time.Minute: keys / 2, 3 * time.Hour: 0} {
		err := m.Sample(t.Context(), []string{"b"}, now.Add(after))
		sums, _ := m.Count([]string{"b"}, []int{0, 1, 2}, 3)
		if u := sums[0]; err != nil || u.Keys != want || (u.Bytes == 0) != (want == 0) || u.Bytes+u.Expired != awaitContents(t, s).Bytes {
			t.Errorf("after %v: %+v, want %d keys (%v)", after, u, want, err)
		}
	}
}
