package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func numberedKey(i int) replica.Key {
	return replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprintf("%04d", i)}
}

func mergeObject(t *testing.T, s *Store, k replica.Key, o vclock.Object) {
	t.Helper()
	if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{Round: s.Round(k.Partition)}); err != nil {
		t.Fatal(err)
	}
}

func expiringAt(n uint64, at time.Time) vclock.Object {
	o := peerObject(7, n, "v")
	o.Siblings[0].Expiry = at.UnixMilli()
	return o
}

func recordsScanned(t *testing.T, s *Store) int {
	t.Helper()
	var m dto.Metric
	if err := s.metrics.scanned.Write(&m); err != nil {
		t.Fatal(err)
	}
	return int(m.GetCounter().GetValue())
}

// candidatesAt returns the names of a call's candidates in partition 1, and how many records it read.
func candidatesAt(t *testing.T, s *Store, limit int, now time.Time) (found []string, read int) {
	t.Helper()
	before := recordsScanned(t, s)
	ks, _, err := s.Candidates(t.Context(), 1, limit, now, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range ks {
		found = append(found, k.Key.Key)
	}
	return found, recordsScanned(t, s) - before
}

func TestCandidatesReadNothingUntilSomethingIsDue(t *testing.T) {
	path, o := t.TempDir(), Options{Partitions: 2, Durability: OS}
	s, d := openTest(t, path, o)
	const keys, stretch = 100, 2
	now := time.Now().Add(time.Minute)
	expect := func(when string, at time.Time, found, read int) {
		t.Helper()
		<-s.forest.built
		if got, n := candidatesAt(t, s, 0, at); len(got) != found || n != read {
			t.Errorf("%s: %d candidates after reading %d records, want %d after %d", when, len(got), n, found, read)
		}
	}
	for i := range keys {
		put(t, s, numberedKey(i), "v")
	}
	expect("only values", now, 0, 0)
	mergeObject(t, s, numberedKey(keys), expiringAt(1, now.Add(time.Hour)))
	expect("before an expiry", now, 0, 0)
	closeTest(t, s, d)
	s, _ = openTest(t, path, o)
	expect("after a start", now, 0, 0)
	expect("after the expiry", now.Add(time.Hour), 1, keys+1)

	gone := tombstone(t, s, numberedKey(3))
	expect("a tombstone", now, 1, stretch)
	enter(t, s, 1, 1, true, gone)
	if _, err := s.Remove(t.Context(), 1, 1, []replica.Statement{gone}); err != nil {
		t.Fatal(err)
	}
	expect("after its removal", now, 0, stretch-1)
	expect("once more", now, 0, 0)

	long := peerObject(7, 1, "v")
	for i := range record.WornFrom {
		long.Context = long.Context.With(vclock.Dot{Actor: vclock.Actor{Node: ring.NodeID{byte(20 + i)}}, Counter: 1})
	}
	mergeObject(t, s, numberedKey(3), long)
	expect("a long context that is all needed", now, 0, stretch)
	expect("the same again", now, 0, 0)
}

func TestCandidatesContinueWhereTheyEnded(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	const keys = 200
	for i := range keys {
		if put(t, s, numberedKey(i), "v"); i%10 == 9 {
			tombstone(t, s, numberedKey(i))
		}
	}
	var all []string
	total, now := 0, time.Now().Add(time.Minute)
	for range 4 {
		found, read := candidatesAt(t, s, 5, now)
		all, total = append(all, found...), total+read
	}
	if len(slices.Compact(slices.Sorted(slices.Values(all)))) != keys/10 || total != keys {
		t.Errorf("read %d of %d records, and found %v", total, keys, all)
	}
	if again, _ := candidatesAt(t, s, 5, now); !slices.Equal(again, all[:5]) {
		t.Errorf("after the last key: %v", again)
	}
}

// Whatever is written before, behind and between the calls of a pass, later calls find every expired key.
func TestCandidatesMissNothing(t *testing.T) {
	for seed := range tier.AllSeeds(20) {
		s, r := openMemory(t, Options{Partitions: 2}), rand.New(rand.NewPCG(seed, 1))
		<-s.forest.built
		now, expiry := time.Now().Add(time.Minute), map[string]time.Time{}
		for n := range uint64(60) {
			k := numberedKey(r.IntN(8))
			expiry[k.Key] = now.Add(time.Duration(r.IntN(30)) * time.Second)
			mergeObject(t, s, k, expiringAt(n+1, expiry[k.Key]))
			now = now.Add(time.Second)
			candidatesAt(t, s, 1, now)
			if r.IntN(4) > 0 {
				continue
			}
			rest, _ := candidatesAt(t, s, 0, now)
			whole, _ := candidatesAt(t, s, 0, now)
			for key, at := range expiry {
				if !at.After(now) && !slices.Contains(whole, key) {
					t.Fatalf("seed %d: %s has expired; found %v and %v", seed, key, rest, whole)
				}
			}
		}
	}
}

func TestScanReadsEachRecordOfARangeOnce(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	r := replica.Range{Partition: 1, After: replica.Cursor{Bucket: "b", Key: "0009"}, Until: replica.Cursor{Bucket: "b", Key: "0209"}}
	for leaf := range replica.Leaves / 8 {
		r.Leaves.Add(8 * leaf)
	}
	var want, got []string
	for i := range 300 {
		put(t, s, numberedKey(i), "v")
		if i >= 10 && i < 210 && r.Leaves.Has(leafOf(record.EncodeKey(numberedKey(i)))) {
			want = append(want, numberedKey(i).Key)
		}
	}
	calls := 0
	for more := true; more; calls++ {
		var page []replica.KeyEntry
		var err error
		if page, r.After, more, err = s.Scan(t.Context(), r, 7); err != nil {
			t.Fatal(err)
		}
		for _, e := range page {
			got = append(got, e.Key)
		}
	}
	if read := recordsScanned(t, s); !slices.Equal(got, want) || read != 200 || calls != 29 {
		t.Errorf("%d calls read %v records and found %v, want %v", calls, read, got, want)
	}
}
