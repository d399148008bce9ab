package torture

import (
	"testing"

	"github.com/dunlindb/dunlin/vclock"
)

// The watch finds what it is for.
func TestDotWatch(t *testing.T) {
	w := &dotWatch{seen: map[string]string{}}
	sibling := func(dot string, size int) map[string]any { return map[string]any{"dot": dot, "size": size} }
	w.note("k", sibling("a.1", 1))
	w.note("k", sibling("a.1", 1))
	w.note("k", sibling("a.2", 2))
	w.note("l", sibling("a.1", 3))
	if len(w.violations) > 0 {
		t.Errorf("nothing is wrong, but: %q", w.violations)
	}
	w.note("k", sibling("a.1", 2))
	if len(w.violations) != 1 {
		t.Errorf("%q, want one violation", w.violations)
	}
	w.look("k", `{"replicas":[{"copy":{"siblings":[{"dot":"a.2","size":9}]}},{"hint":{"siblings":[{"dot":"a.3","size":1}]}},{}]}`)
	w.look("k", `{"replicas":`)
	if len(w.violations) != 3 || w.seen["k a.3"] == "" {
		t.Errorf("%q, want three violations; seen %v", w.violations, w.seen)
	}
}

// Two coordinators may mint one request under the request's own dot, each by its own clock.
func TestCopiesOfOneRequestDifferOnlyInTime(t *testing.T) {
	own := vclock.Dot{Actor: vclock.Actor{Node: [16]byte{'r', 'e', 'q', 'u', 'e', 's', 't'}}, Counter: 1}.String()
	minted := vclock.Dot{Actor: vclock.Actor{Node: [16]byte{1}}, Counter: 1}.String()
	for _, c := range []struct {
		dot, field string
		violations int
	}{
		{own, "modified", 0},
		{own, "expires", 0},
		{own, "size", 1},
		{own, "content_type", 1},
		{own, "deleted", 1},
		{minted, "modified", 1},
		{minted, "expires", 1},
	} {
		w := &dotWatch{seen: map[string]string{}}
		w.note("k", map[string]any{"dot": c.dot, c.field: 1})
		w.note("k", map[string]any{"dot": c.dot, c.field: 2})
		if len(w.violations) != c.violations {
			t.Errorf("%s of %s differs: got %q, want %d violations", c.field, c.dot, w.violations, c.violations)
		}
	}
}
