package storage

import (
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

func TestChangedNamesKeysWithOtherSiblings(t *testing.T) {
	var (
		s        *Store
		reported []string
	)
	k := replica.Key{Bucket: "b", Key: "k"}
	s, _ = openTest(t, t.TempDir(), Options{Changed: func(bucket, key string) {
		st, _ := s.Get(replica.Key{Bucket: bucket, Key: key})
		for _, v := range st.Record.Siblings {
			reported = append(reported, key+"="+string(v.Value))
		}
	}})
	merge := func(k replica.Key, o vclock.Object) {
		t.Helper()
		if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	m, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("one")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	merge(k, m.Record.Object)                                                                              // nothing new
	merge(k, vclock.Object{Context: vclock.VersionVector{{Actor: vclock.Actor{Node: nodeB}, Counter: 7}}}) // only the context grows
	putHint(t, s, nodeA, k, m.Record.Object)
	merge(replica.Key{Bucket: "b", Key: "copy"}, m.Record.Object)
	if want := []string{"k=one", "copy=one"}; !slices.Equal(reported, want) {
		t.Errorf("%q, want %q", reported, want)
	}
}
