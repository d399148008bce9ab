package vitals

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestASampleHasRatesAndP99(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		go r.Run(t.Context(), func() Levels { return Levels{Hints: 7} })
		synctest.Wait()
		for i := range 1000 {
			took := time.Millisecond
			switch {
			case i < 5:
				took = time.Minute // less than one in a hundred
			case i < 20:
				took = 100 * time.Millisecond
			}
			r.Observe(took, i < 30)
		}
		time.Sleep(Step)
		synctest.Wait()
		if s := r.Latest(); s.Requests != 100 || s.Errors != 3 || s.P99 < 100 || s.P99 > 125 || s.Hints != 7 {
			t.Errorf("%+v", s)
		}
		time.Sleep(Step)
		synctest.Wait()
		if s := r.Latest(); s.Requests != 0 || s.Errors != 0 || s.P99 != 0 {
			t.Errorf("a step without requests: %+v", s)
		}
	})
}

func TestHistoryKeepsOneHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		go r.Run(t.Context(), func() Levels { return Levels{} })
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		h := r.History()
		if len(h) != 360 || time.Since(h[0].Time) != time.Hour-Step || time.Since(h[359].Time) != 0 {
			t.Errorf("%d samples from %v to %v", len(h), h[0].Time, h[len(h)-1].Time)
		}
	})
}

func TestLatenciesAreRoundedUpByAQuarterAtMost(t *testing.T) {
	for d := 4 * time.Microsecond; d < 2*time.Minute; d += d/7 + time.Microsecond {
		ms := float64(d.Microseconds()) / 1000
		if got := upperBound(bucketOf(d)); got < ms || got > ms*1.2501 {
			t.Errorf("%v counts as %v ms", d, got)
		}
	}
	if got := bucketOf(time.Hour); got != buckets-1 {
		t.Errorf("an hour is in bucket %d", got)
	}
}
