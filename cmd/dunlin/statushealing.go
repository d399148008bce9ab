package main

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// healing returns the lines about the work of --heal-after.
func (st clusterStatus) healing() (out []told) {
	h := st.Healing
	if h == nil {
		return nil
	}
	if h.State != client.HealOff {
		out = append(out, told{"healing", "healing: " + h.Text, "healing: off, or not known"})
	}
	if last := h.Last; last != nil {
		text := fmt.Sprintf("last healing: %s, %s was given up, and its partitions went to %s",
			last.Time.Format(time.RFC3339), last.Member, cmp.Or(last.Spare, "the other members"))
		out = append(out, told{"last healing", text, "last healing: not known"})
	}
	return out
}

// onlyTicked reports whether two statuses show the same pause, or the same wait in the same minute.
// A log of status --watch would otherwise get a line each second.
func onlyTicked(a, b *client.HealStatus) bool {
	if a == nil || b == nil || b.SecondsLeft == 0 && b.PausedUntil.IsZero() {
		return false
	}
	return a.State == b.State && a.Member == b.Member && a.Spare == b.Spare && a.Guard == b.Guard &&
		a.PausedUntil.Equal(b.PausedUntil) && math.Ceil(a.SecondsLeft/60) == math.Ceil(b.SecondsLeft/60)
}
