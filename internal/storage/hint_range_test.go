package storage

import (
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
)

func TestLiveHintTargets(t *testing.T) {
	s := openMemory(t, Options{})
	at := func(p int, key string) replica.Key { return replica.Key{Partition: p, Bucket: "b", Key: key} }
	tombstone, expired, expiring := peerObject(7, 1, ""), peerObject(7, 1, "v"), peerObject(7, 1, "v")
	tombstone.Siblings[0].Deleted = true
	expired.Siblings[0].Expiry, expiring.Siblings[0].Expiry = 1, time.Now().Add(time.Hour).UnixMilli()
	putHint(t, s, nodeA, at(1, "ann/1"), peerObject(7, 1, "v"))
	putHint(t, s, nodeB, at(2, "ann/2"), expiring)
	putHint(t, s, nodeA, at(3, "bob/1"), tombstone)
	putHint(t, s, nodeA, at(4, "bob/2"), expired)
	putHint(t, s, nodeB, replica.Key{Partition: 2, Bucket: "bb", Key: "bob/3"}, peerObject(7, 1, "v"))
	putHint(t, s, nodeB, at(3, "cy"), tombstone)
	edit(t, s, hintKey(nodeB, record.EncodeKey(at(3, "cy"))), func(b []byte) []byte { b[len(b)-1] ^= 1; return b })

	for r, want := range map[replica.KeyRange][]ring.NodeID{
		{Bucket: "b"}:                                  {nodeA, nodeB},
		{Bucket: "none"}:                               nil,
		{Bucket: "b", Prefix: "ann/"}:                  {nodeA, nodeB},
		{Bucket: "b", Prefix: "ann/", After: "ann/1"}:  {nodeB},
		{Bucket: "b", Prefix: "ann/", Before: "ann/2"}: {nodeA},
		{Bucket: "b", Prefix: "ann/", After: "b"}:      nil,
		{Bucket: "b", Prefix: "bob/"}:                  nil,
		{Bucket: "b", Prefix: "cy"}:                    {nodeB},
	} {
		if got, err := s.LiveHintTargets(t.Context(), r); err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v: %v, %v; want %v", r, got, err, want)
		}
	}
	for limit, want := range map[int][]ring.NodeID{1: {nodeA}, 2: nil} {
		got, err := s.liveHintTargets(t.Context(), replica.KeyRange{Bucket: "b", Prefix: "bob/"}, limit)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("two dead hints, and a bound of %d: %v, %v", limit, got, err)
		}
	}
}
