package health

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/property"
)

// at returns the reading of a member that uses its machine's time.
func at(offset time.Duration, s standing) reading {
	return reading{name: "n", machine: offset, used: offset, blur: time.Millisecond, standing: s}
}

func TestVote(t *testing.T) {
	const h = time.Hour
	held := ruling{correction: -h, standing: confirmed} // the machine's clock has jumped an hour ahead
	for name, c := range map[string]struct {
		before   ruling
		voters   int
		readings []reading
		want     time.Duration
		standing standing
		rival    bool
	}{
		"one wrong member":             {ruling{}, 3, []reading{at(0, unchecked), at(h, unchecked)}, 0, confirmed, false},
		"wrong from the start":         {ruling{}, 3, []reading{at(-h, unchecked), at(-h, unchecked)}, -h, confirmed, false},
		"two of five are dead":         {ruling{}, 3, []reading{at(h, unchecked), at(h, unchecked)}, h, confirmed, false},
		"a jump of this clock":         {held, 3, []reading{at(-h, confirmed), at(-h, confirmed)}, -h, confirmed, false},
		"a jump of all clocks":         {held, 3, []reading{{used: -h, standing: confirmed}}, 0, confirmed, false},
		"a jump, and nobody answers":   {held, 1, nil, -h, confirmed, false},
		"a jump, and one member lives": {held, 2, []reading{at(-h, confirmed)}, -h, confirmed, false},
		"two of five have jumped":      {held, 5, []reading{{used: -h, standing: confirmed}}, -h, confirmed, false},
		"the other of two has jumped": {
			ruling{standing: confirmed}, 2, []reading{{machine: h, standing: confirmed}}, 0, confirmed, false,
		},
		"a start beside one member":     {ruling{}, 2, []reading{at(h, confirmed)}, h, confirmed, false},
		"that member stays":             {ruling{standing: confirmed}, 2, []reading{at(-h, unchecked)}, 0, confirmed, false},
		"two start, and disagree":       {ruling{}, 2, []reading{at(h, unchecked)}, 0, unchecked, true},
		"two drift apart":               {ruling{standing: confirmed}, 2, []reading{at(h, confirmed)}, 0, disputed, true},
		"a disputed time is not lent":   {ruling{}, 2, []reading{at(h, disputed)}, 0, unchecked, true},
		"a disputed time is not traded": {ruling{standing: disputed}, 2, []reading{at(h, confirmed)}, 0, disputed, true},
		"within the tolerance":          {ruling{}, 3, []reading{at(Tolerance, confirmed), at(Tolerance, confirmed)}, 0, confirmed, false},
		"jitter moves nothing": {
			held, 3, []reading{at(-h+precision/2, confirmed), at(-h+precision/2, confirmed)}, -h, confirmed, false,
		},
	} {
		r := vote{before: c.before, readings: c.readings, voters: c.voters, within: Tolerance}.count()
		if r.correction != c.want || r.standing != c.standing || (r.rival != nil) != c.rival {
			t.Errorf("%s: %+v, want a correction of %v, standing %d, and a rival: %v", name, r, c.want, c.standing, c.rival)
		}
	}
}

func TestTheOnlyMemberFollowsItsClock(t *testing.T) {
	r := vote{before: ruling{correction: time.Hour, standing: confirmed}, voters: 1, alone: true, within: Tolerance}.count()
	if r.correction != 0 || !r.decided {
		t.Errorf("%+v", r)
	}
}

// rightReadings draws members whose machines are ahead by offset, seen over links that are slow in one direction or both.
func rightReadings(t *rapid.T, offset time.Duration, least int) (out []reading) {
	for range rapid.IntRange(least, 6).Draw(t, "members") {
		blur := time.Duration(rapid.Int64Range(0, int64(callLimit/2)).Draw(t, "blur"))
		r := at(offset+time.Duration(rapid.Int64Range(-int64(blur), int64(blur)).Draw(t, "error")), confirmed)
		r.blur = blur
		out = append(out, r)
	}
	return out
}

func TestOneWrongClockAndSlowLinksCondemnNoRightOne(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		wrong := at(rapid.SampledFrom([]time.Duration{time.Second, 3 * time.Second, -4 * time.Second, time.Hour}).Draw(t, "by"), unchecked)
		readings := rapid.Permutation(append(rightReadings(t, 0, 0), wrong)).Draw(t, "order")
		voters := len(readings) + rapid.IntRange(1, 3).Draw(t, "silent, and this node")
		before := ruling{standing: standing(rapid.IntRange(0, 2).Draw(t, "standing"))}
		if r := (vote{before: before, readings: readings, voters: voters, within: Tolerance}).count(); r.correction != 0 {
			t.Fatalf("%+v", r)
		}
	})
}

func TestAMajorityCorrectsAWrongClock(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		by := time.Duration(rapid.Int64Range(int64(10*time.Second), int64(100000*time.Hour)).Draw(t, "by"))
		by *= rapid.SampledFrom([]time.Duration{1, -1}).Draw(t, "sign")
		readings := rightReadings(t, by, 2)
		r := vote{readings: readings, voters: len(readings) + 1, within: Tolerance}.count()
		if (r.correction-by).Abs() > callLimit/2 || !r.decided {
			t.Fatalf("%+v, want a correction of about %v", r, by)
		}
	})
}
