package freeze

import (
	"testing"
	"testing/synctest"
	"time"
)

func wantSettle(t *testing.T, d *Detector, wantRecent bool, wantHeld time.Duration) {
	t.Helper()
	start := time.Now()
	if recent, held := d.Settle(), time.Since(start); recent != wantRecent || held != wantHeld {
		t.Errorf("recent %v, held for %s; want %v, %s", recent, held, wantRecent, wantHeld)
	}
}

func TestProcessThatRunsIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New()
		wantSettle(t, d, false, 0)
		d.Start()
		d.Start()
		time.Sleep(time.Minute)
		wantSettle(t, d, false, 0)
		d.Stop()
		time.Sleep(time.Minute)
		wantSettle(t, d, false, 0)
	})
}

// After a freeze, either the timer or a request runs first.
func TestFreezeIsNoticed(t *testing.T) {
	for _, timerFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := New()
			d.Start()
			defer d.Stop()
			d.timer.Stop()
			time.Sleep(Least)
			if timerFirst {
				d.tick()
			}
			d.timer.Reset(beatEvery)
			wantSettle(t, d, true, Hold)
			wantSettle(t, d, true, 0)
			time.Sleep(Recent)
			wantSettle(t, d, false, 0)
		})
	}
}
