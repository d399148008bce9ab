package storage

import (
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/vclock"
)

// Three replicas; the delete is minted by the first, whose clock is slow. The retry reaches another one.
func TestARetryIsKnownWhereClocksDiffer(t *testing.T) {
	for _, off := range []time.Duration{0, -2 * time.Hour, -24 * time.Hour} {
		t.Run(fmt.Sprint(off), func(t *testing.T) {
			now := time.UnixMilli(1_800_000_000_000)
			a := openMemory(t, Options{Now: func() time.Time { return now.Add(off) }})
			b := openMemory(t, Options{Now: func() time.Time { return now }})
			c := openMemory(t, Options{Now: func() time.Time { return now }})
			k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
			put := vclock.Write{Value: []byte("v"), ID: vclock.WriteID{Key: [16]byte{1}, Client: true}}
			share := func(from *Store, to ...*Store) {
				for _, s := range to {
					if _, err := s.Merge(t.Context(), k, get(t, from, k).Record.Object, replica.MergeOptions{}); err != nil {
						t.Fatal(err)
					}
				}
			}
			if _, _, err := b.Mint(t.Context(), k, put, nil); err != nil {
				t.Fatal(err)
			}
			share(b, a, c)
			now = now.Add(time.Second)
			seen := get(t, a, k).Record.Answer(0, false).Context
			if _, _, err := a.Mint(t.Context(), k, vclock.Write{Deleted: true, Context: seen}, nil); err != nil {
				t.Fatal(err)
			}
			share(a, b, c)
			if x, y := get(t, a, k).Digest, get(t, b, k).Digest; x != y {
				t.Fatal("replicas differ")
			}
			now = now.Add(time.Second)
			m, _, err := b.Mint(t.Context(), k, put, nil) // the retry
			if err != nil || !m.Existing {
				t.Errorf("2 s after the first attempt the retry is a new write: %v", err)
			}
			share(b, c)
			if n := len(vclock.Merge(get(t, b, k).Record.Object, get(t, c, k).Record.Object).Answer(0, false).Live); n != 0 {
				t.Errorf("w=2 and r=2: the deleted value is back")
			}
		})
	}
}

// The driver of a round judges by its own clock which tombstones are old enough, and so does each primary.
func TestAPrimaryConfirmsNothingThatRemembersARequest(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	s := openMemory(t, Options{Now: func() time.Time { return now }})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put := vclock.Write{Value: []byte("v"), ID: vclock.WriteID{Key: [16]byte{1}, Client: true}}
	if _, _, err := s.Mint(t.Context(), k, put, nil); err != nil {
		t.Fatal(err)
	}
	seen := get(t, s, k).Record.Answer(0, false).Context
	if _, _, err := s.Mint(t.Context(), k, vclock.Write{Deleted: true, Context: seen}, nil); err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Minute)
	st := []replica.Statement{{Key: k, Digest: get(t, s, k).Digest}}
	if c, _, _ := s.Candidates(t.Context(), 1, 0, now, time.Minute); len(c) != 0 {
		t.Fatal("a candidate by its own clock")
	}
	if c, _, _ := s.Candidates(t.Context(), 1, 0, now.Add(2*time.Hour), time.Minute); len(c) != 1 { // a driver 2 h ahead
		t.Fatal("no candidate")
	}
	if ok, err := s.EnterRound(t.Context(), 1, 1, true, st); err != nil || ok[0] {
		t.Errorf("confirmed a minute after the delete: %v, %v", ok, err)
	}
}

// One node is 23 h ahead, in a bucket where the last write wins. What it replaces must not push out of the list what others
// replace, nor keep them from remembering it.
func TestANodeADayAheadCrowdsOutNoWriteIDs(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	clock := func(off time.Duration) Options { return Options{Now: func() time.Time { return now.Add(off) }} }
	a, b, c := openMemory(t, clock(23*time.Hour)), openMemory(t, clock(0)), openMemory(t, clock(0))
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	n := uint16(0)
	id := func() vclock.WriteID {
		n++
		return vclock.WriteID{Key: [16]byte{byte(n >> 8), byte(n)}, Client: true}
	}
	write := func(at *Store, w vclock.Write) vclock.Minted {
		now = now.Add(100 * time.Millisecond)
		m, _, err := at.Mint(t.Context(), k, w, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []*Store{a, b, c} {
			if _, err := s.Merge(t.Context(), k, m.Record.Object, replica.MergeOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		return m
	}
	for range 66 { // in 7 s
		write(a, vclock.Write{Value: []byte("x"), ID: id(), LastWriteWins: true})
	}
	put := vclock.Write{Value: []byte("v"), ID: id(), LastWriteWins: true}
	write(b, put)
	write(b, vclock.Write{Deleted: true, ID: id(), LastWriteWins: true})
	if m := write(b, put); !m.Existing {
		t.Error("200 ms after the first attempt the retry is a new write")
	}
	for i, s := range []*Store{a, b, c} {
		if live := get(t, s, k).Record.Answer(0, true).Live; len(live) != 0 {
			t.Errorf("replica %d has the deleted value %q", i, live[0].Value)
		}
	}
}
