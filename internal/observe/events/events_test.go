package events

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestAFullListDropsItsOldest(t *testing.T) {
	l := New(nil)
	for i := range Kept + 5 {
		l.Add(Down, "n2", fmt.Sprint(i))
	}
	if all := l.All(); len(all) != Kept || all[0].Text != "5" || all[Kept-1].Text != fmt.Sprint(Kept+4) {
		t.Errorf("%d events, from %+v", len(all), all[0])
	}
}

func TestAFloodPushesNothingOut(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	began := now
	l := New(func() time.Time { return now })
	l.Add(Down, "n2", "gone")
	for range Kept {
		now = now.Add(time.Minute)
		l.Repeat(Warning, "n1", "a")
		l.Repeat(Warning, "n1", "b")
	}
	flood := now
	now = now.Add(foldWithin + 1)
	l.Repeat(Warning, "n1", "a")
	want := []Event{
		{began, Down, "n2", "gone", 1}, {flood, Warning, "n1", "a", Kept}, {flood, Warning, "n1", "b", Kept}, {now, Warning, "n1", "a", 1},
	}
	if got := l.All(); !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}
