package storage

import (
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/vclock"
)

func TestARecordIsHeldSinceItsLastWrite(t *testing.T) {
	s := openMemory(t, Options{Partitions: 1})
	moment := func() uint64 {
		t.Helper()
		m, err := s.Moment(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	k := replica.Key{Bucket: "b", Key: "k"}
	before := moment()
	_, old := put(t, s, k, "old")
	between := moment()
	if s.HeldSince(before, k, old.Digest) || !s.HeldSince(between, k, old.Digest) {
		t.Error("the record was there before it was written, or not after that")
	}
	_, next := put(t, s, k, "new")
	if s.HeldSince(between, k, old.Digest) || s.HeldSince(between, k, next.Digest) || !s.HeldSince(moment(), k, next.Digest) {
		t.Error("the old record is held still, or the new one was before it was written")
	}
	if s.HeldSince(moment(), replica.Key{Bucket: "b", Key: "absent"}, vclock.Digest{}) {
		t.Error("a key that was never written is held")
	}
}
