package storage

import (
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/vclock"
)

// A clock was two days ahead for a moment. The node takes last-write-wins writes again at once, and needs no restart.
func TestAClockThatIsPutRightTakesWrites(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	clock := now.Add(48 * time.Hour)
	s := openMemory(t, Options{Now: func() time.Time { return clock }})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "meanwhile"}, "v")
	for _, after := range []time.Duration{time.Second, time.Hour, 23 * time.Hour} {
		clock = now.Add(after)
		if m, _ := put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint("after ", after)}, "v"); m.Record.Siblings[0].Stamp.Millis() != clock.UnixMilli() {
			t.Errorf("%v later a write is stamped %v", after, m.Record.Siblings[0].Stamp.Time())
		}
	}
}

// A tombstone that a clock 50 years ahead has stamped goes when it has been here for as long as a request may be repeated,
// and not in 50 years.
func TestATombstoneFromTheFutureIsReaped(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	clock := now.AddDate(50, 0, 0)
	s := openMemory(t, Options{Now: func() time.Time { return clock }})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	del := vclock.Write{Deleted: true, ID: vclock.WriteID{Key: [16]byte{1}, Client: true}}
	if _, _, err := s.Mint(t.Context(), k, del, nil); err != nil {
		t.Fatal(err)
	}
	clock = now
	// Each primary judges a statement as the driver does.
	candidates := func() int {
		c, _, err := s.Candidates(t.Context(), 1, 0, clock, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		ok, err := s.Confirm(t.Context(), 1, true, []replica.Statement{{Key: k, Digest: get(t, s, k).Digest}})
		if err != nil || ok[0] != (len(c) == 1) {
			t.Errorf("%d candidates, confirmed: %v, %v", len(c), ok, err)
		}
		return len(c)
	}
	if candidates() != 0 {
		t.Error("it is reaped at once, and a repeated request would be a new write")
	}
	s.ages.marks[0].at = s.ages.marks[0].at.Add(-s.opt.Limits.Window - time.Second)
	if candidates() != 1 {
		t.Error("it is not reaped")
	}
	clock = now.AddDate(50, 0, 0)
	del.ID.Key[0]++
	if _, _, err := s.Mint(t.Context(), k, del, nil); err != nil {
		t.Fatal(err)
	}
	clock = now
	if candidates() != 0 {
		t.Error("the age of an earlier version counts")
	}
}

func TestAges(t *testing.T) {
	var a ages
	begin := time.UnixMilli(1_800_000_000_000)
	const keep = time.Hour
	for i := range 10_000 { // a commit a second
		a.note(begin.Add(time.Duration(i)*time.Second), uint64(i), keep)
	}
	if n := len(a.marks); n > agesKept+2 {
		t.Errorf("%d marks", n)
	}
	now := begin.Add(10_000 * time.Second)
	for _, version := range []uint64{0, 5000, 6500, 9000, 9999} {
		is := min(now.Sub(begin.Add(time.Duration(version)*time.Second)), keep)
		if got := a.least(now, version); got > now.Sub(begin.Add(time.Duration(version)*time.Second)) || got < is-2*keep/agesKept {
			t.Errorf("version %d: at least %v, is %v", version, got, is)
		}
	}
	if got := a.least(now, 10_001); got != 0 {
		t.Errorf("a version that is newer than all marks: %v", got)
	}
}
