package health

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAConfirmedClockDoesNotFollowAJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := NewClock(func() time.Time { return time.Now().Add(offset) })
		expect := func(when string, want time.Duration) {
			t.Helper()
			if got := time.Until(c.Now()); got != want {
				t.Errorf("%s: the clock is ahead by %v, want %v", when, got, want)
			}
		}
		offset = time.Hour
		expect("a jump before any check", time.Hour)
		if c.set(ruling{standing: confirmed}, 0) {
			t.Error("a ruling from before the jump was applied")
		}
		c.set(ruling{standing: confirmed}, 1)
		offset = -time.Hour
		expect("a jump after a check", time.Hour)
		time.Sleep(time.Minute)
		expect("later", time.Hour)
		for range 3 {
			offset += time.Second
			c.align()
		}
		expect("three small steps", time.Hour+3*time.Second)
	})
}

func BenchmarkNow(b *testing.B) {
	c := NewClock(nil)
	for b.Loop() {
		c.Now()
	}
}
