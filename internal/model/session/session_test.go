package session

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/vclock"
)

func dot(node byte, counter uint64) vclock.Dot {
	return vclock.Dot{Actor: vclock.Actor{Node: [16]byte{node}, Birth: vclock.Birth{Millis: 1, Rand: 2}}, Counter: counter}
}

// object has siblings with these dots, and has seen what came before them.
func object(dots ...vclock.Dot) (o vclock.Object) {
	for _, d := range dots {
		o.Siblings = append(o.Siblings, vclock.Sibling{Dot: d, Stamp: 9})
		o.Context = o.Context.With(d)
	}
	return o
}

func TestANameIsKnownByItsContext(t *testing.T) {
	s := Session{}.With(Session{}.After(Answer{Key: 1, Object: object(dot(1, 5)), Late: 2}))
	if len(s.Names) != 1 {
		t.Fatalf("%+v", s)
	}
	for counter, known := range map[uint64]bool{4: false, 5: true, 6: true} {
		if got := s.Names[0].KnownTo(vclock.VersionVector{dot(1, counter)}); got != known {
			t.Errorf("counter %d: known %v", counter, got)
		}
	}
	if s.Names[0].KnownTo(vclock.VersionVector{dot(2, 9)}) {
		t.Error("another actor's write is taken for it")
	}
}

func TestAnAnswerForgetsWhatWasReplaced(t *testing.T) {
	first := Session{}.With(Session{}.After(Answer{Key: 1, Object: object(dot(1, 1)), Late: 2}))
	later := object(dot(1, 2))
	for name, tc := range map[string]struct {
		a    Answer
		want []uint64 // counters
	}{
		"read":                         {Answer{Key: 1, Object: later, Late: 1, Read: true}, []uint64{2}},
		"read of another key":          {Answer{Key: 2, Object: later, Late: 1, Read: true}, []uint64{1, 2}},
		"written":                      {Answer{Key: 1, Object: later, Late: 1}, []uint64{1, 2}},
		"all replicas hold it":         {Answer{Key: 1, Object: later, Read: true}, nil},
		"degraded, and does not know":  {Answer{Key: 1, Object: object(dot(2, 7)), Late: 2, Read: true, Degraded: true}, []uint64{1, 7}},
		"degraded, and was replaced":   {Answer{Key: 1, Object: later, Late: 2, Read: true, Degraded: true}, []uint64{2}},
		"reaped, as enough have heard": {Answer{Key: 1, Read: true}, nil},
	} {
		var got []uint64
		for _, n := range first.With(first.After(tc.a)).Names {
			got = append(got, n.Counter)
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}

func TestJoinedSessionsNameAWriteOnce(t *testing.T) {
	var s Session
	for _, late := range []int{2, 1, 2} {
		s.Add(Name{Key: 1, Actor: 2, Counter: 3, Late: late})
	}
	if len(s.Names) != 1 || s.Names[0].Late != 1 {
		t.Errorf("%+v", s.Names)
	}
}

// With many names a session hears more replicas, and keeps only the names that this is not enough for.
func TestASessionIsBounded(t *testing.T) {
	var s Session
	most := 0
	for key := range uint64(100) {
		late := 1
		if key%3 == 0 {
			late = 2
		}
		s = s.With(s.After(Answer{Key: key, Object: object(dot(1, key+1)), Late: late}))
		if most = max(most, len(s.Names)); s.Hears == Majority {
			for _, n := range s.Names {
				if n.Late < 2 {
					t.Fatalf("%+v needs no name", n)
				}
			}
		}
	}
	if s.Hears != All || len(s.Names) > 0 || most >= tooManyNames {
		t.Errorf("%d names at most, and %+v", most, s)
	}
}

// How many replicas a session hears is said again, so that it is remembered as long as the names in whose place it stands.
func TestHearingMoreLastsAsLongAsItIsNeeded(t *testing.T) {
	s := Session{Hears: Majority}
	for late, want := range map[int]Hears{0: AsAsked, 1: Majority} {
		if c := s.After(Answer{Key: 1, Object: object(dot(1, 1)), Late: late, Read: true}); c.Hears != want || len(c.Set) > 0 {
			t.Errorf("%d primaries may lack the write: %+v", late, c)
		}
	}
}

// Many writes at once have each added a name to a session that hears all replicas by now. Only a hint's name is needed.
func TestNamesThatCameTooLateAreForgotten(t *testing.T) {
	s := Session{Hears: All, Names: []Name{{Key: 1, Actor: 1, Counter: 1, Late: OnlyHints}}}
	for key := range uint64(2 * mostNames) {
		s.Add(Name{Key: key + 2, Actor: 1, Counter: 1, Late: 1})
	}
	if s = s.With(s.After(Answer{Key: 1000, Read: true})); s.Hears != All || len(s.Names) != 1 || s.Names[0].Late != OnlyHints {
		t.Errorf("hears %v, %d names", s.Hears, len(s.Names))
	}
}

// A client writes on while all primaries are down.
func TestASessionOfHintsIsBounded(t *testing.T) {
	var s Session
	for key := range uint64(2 * mostNames) {
		s = s.With(s.After(Answer{Key: key, Object: object(dot(1, key+1)), Late: OnlyHints}))
	}
	if n := len(s.Names); n != mostNames || s.Names[n-1].Key != 2*mostNames-1 {
		t.Errorf("%d names, the last is %+v", n, s.Names[n-1])
	}
}

func TestTextsAreSafeInCookiesAndHeaders(t *testing.T) {
	n := Name{Key: 1<<48 - 1, Actor: 1<<36 - 1, Counter: 1<<64 - 1, Late: 3, Stamp: 1<<64 - 1}
	name, value := n.Text()
	if strings.ContainsAny(name+value, "=;, \"\\") || len(name+value) > 50 {
		t.Errorf("%s=%s", name, value)
	}
	if again, err := Parse(name, value); err != nil || again != n {
		t.Errorf("%+v, %v", again, err)
	}
}

func FuzzParse(f *testing.F) {
	name, value := Name{Key: 1, Actor: 2, Counter: 3, Late: 1}.Text()
	f.Add(name, value)
	name, value = Name{Key: 1 << 47, Actor: 1 << 35, Counter: 40, Stamp: 1 << 60}.Text()
	f.Add(name, value)
	f.Add("..", "")
	f.Fuzz(func(t *testing.T, name, value string) {
		n, err := Parse(name, value)
		if err != nil {
			return
		}
		if a, b := n.Text(); a != name || b != value {
			t.Errorf("%q=%q is written again as %q=%q", name, value, a, b)
		}
	})
}
