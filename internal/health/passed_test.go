package health

import (
	"testing"
	"time"
)

// A script has one digit for each 20 minutes: by how many days the clocks are ahead, and by how many the trusted time is.
func TestAJumpAheadMustLastAnHour(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct{ clocks, trusted string }{
		"taken back":        {"02220000", "00000000"},
		"taken back twice":  {"02202220", "00000000"},
		"partly taken back": {"05511111", "00001111"},
		"one sleep":         {"02222222", "00002222"},
		"many sleeps":       {"01234567", "00001114"},
		"backwards":         {"55111111", "55111111"},
	} {
		b, zero, trusted := backing{wary: true}, time.Unix(1e9, 0), ""
		for i, digit := range c.clocks {
			b.offer(zero.Add(time.Duration(digit-'0')*day), time.Duration(i)*distrust/3)
			trusted += string('0' + rune(b.zero.Sub(zero)/day))
		}
		if trusted != c.trusted {
			t.Errorf("%s: %s, want %s", name, trusted, c.trusted)
		}
	}
}
