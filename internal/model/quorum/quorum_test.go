package quorum

import (
	"errors"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for _, tc := range []struct {
		name, text string
		level      int
		stored     string
		err        error
	}{
		{"r", "one", 1, "one", nil},
		{"r", "Quorum", Majority, "quorum", nil},
		{"r", "LOCAL", Local, "local", nil},
		{"w", "each", Each, "each", nil},
		{"w", "all", All, "all", nil},
		{"w", "010", 10, "10", nil},
		{"r", "Each", 0, "", ErrReadEach},
		{"w", "0", 0, "", ErrZero},
		{"w", "11", 0, "", ErrTooMany},
		{"w", "-1", 0, "", ErrSyntax}, // the number of a word is not for clients
		{"w", "", 0, "", ErrSyntax},
		{"w", "99999999999999999999", 0, "", ErrSyntax},
	} {
		level, err := Parse(tc.name, tc.text, 10)
		stored, _ := Canonical(tc.name, tc.text, 10)
		if level != tc.level || stored != tc.stored || !errors.Is(err, tc.err) {
			t.Errorf("%+v: got %d, %q, %v", tc, level, stored, err)
		}
	}
}

func TestTheNumbersThatTravel(t *testing.T) {
	if got := [...]int{Majority, All, AsW, Local, Each}; got != [...]int{-1, -2, -3, -4, -5} {
		t.Errorf("nodes of earlier releases would misread %v", got)
	}
}

func TestResolve(t *testing.T) {
	one, regions := Replicas{N: 4}, Replicas{N: 8, Near: 3, each: 5, smallest: 2} // regions of 3 and 5
	for level, want := range map[int][2]int{2: {2, 2}, 6: {4, 6}, Majority: {3, 5}, Local: {3, 2}, Each: {3, 5}, All: {4, 8}} {
		if got := [2]int{one.Resolve(level).Count, regions.Resolve(level).Count}; got != want {
			t.Errorf("level %d counts %v, want %v", level, got, want)
		}
	}
	if a, b := one.MeetingAll(), regions.MeetingAll(); a != (Resolved{3, Majority}) || b != (Resolved{7, 7}) {
		t.Errorf("the reads that meet all writes are %v and %v", a, b)
	}
}

// What Parse accepts asks for 1 to n replicas, and means the same after it was stored.
func FuzzParse(f *testing.F) {
	for _, s := range strings.Fields("one Quorum local each all 3 007 -2 +1") {
		f.Add(s, uint8(7))
	}
	f.Fuzz(func(t *testing.T, s string, size uint8) {
		n := int(size) + 1
		level, err := Parse("w", s, n)
		if err != nil {
			return
		}
		stored, _ := Canonical("w", s, n)
		if again, err := Parse("w", stored, n); err != nil || again != level || Count(level, n) < 1 || Count(level, n) > n {
			t.Errorf("%q is level %d; stored as %q it is %d, %v", s, level, stored, again, err)
		}
	})
}
