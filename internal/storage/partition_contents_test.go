package storage

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"
	"unique"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

func awaitContents(tb testing.TB, s *Store) (c Contents) {
	tb.Helper()
	poll.Eventually(tb, 20*time.Second, "the first count", func() (known bool) { c, known = s.Contents(); return known })
	return c
}

// checkContents compares the counters with the records of a snapshot. Each test of the sums calls it.
func checkContents(tb testing.TB, s *Store, txn index.Txn) {
	tb.Helper()
	var want Contents
	wantShares := map[int]shares{}
	err := txn.Each([]byte{spaceObject}, func(key, value []byte) error {
		if h, _, err := record.Decode(key, value); err == nil && s.forest.tree(s.groups().partition(key)) != nil {
			want = want.add(contentsOf(key, h))
			p, is := s.groups().partition(key), headerTally(key, h)
			of := wantShares[p]
			of.add(unique.Make(string(bucketOf(key))), is.share())
			wantShares[p] = of
		}
		return nil
	})
	if got := awaitContents(tb, s); err != nil || got != want {
		tb.Errorf("contents %+v, want %+v (%v)", got, want, err)
	}
	for p := 0; s.forest.tree(p) != nil; p++ {
		if got := s.forest.tree(p).moment().shares; !maps.Equal(got, wantShares[p]) {
			tb.Errorf("partition %d has the shares %v, want %v", p, got, wantShares[p])
		}
	}
}

func TestContentsFollowWritesAndSurviveAStart(t *testing.T) {
	path, o := t.TempDir(), Options{Durability: OS, Partitions: 4, MinFree: 1}
	s, d := openTest(t, path, o)
	key := func(i int) replica.Key { return replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)} }
	for i := range 20 { // each key is written twice
		put(t, s, key(i%10), noise("x", 1000))
	}
	if _, _, err := s.Mint(context.Background(), key(0), vclock.Write{Deleted: true, LastWriteWins: true}, nil); err != nil {
		t.Fatal(err)
	}
	before := awaitContents(t, s)
	if before.Keys != 9 || before.Bytes < 9000 || before.Bytes > 11000 {
		t.Errorf("nine values of 1000 bytes and a tombstone count as %+v", before)
	}
	closeTest(t, s, d)
	s, _ = openTest(t, path, o)
	if after := awaitContents(t, s); after != before {
		t.Errorf("after a start: %+v, before: %+v", after, before)
	}
}
