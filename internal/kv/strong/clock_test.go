package strong

import (
	"testing"
	"time"
)

// A write that skips its prepare dates its note, and drops old notes, by the coordinator's clock alone.

func TestSlowCoordinatorLosesNoNote(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.set(func() { a.skew = -2 * time.Hour })
		a.must(put("0"))
		a.must(add("first"))
		w.set(func() { a.down = true })
		b.must(add("second"))
		b.must(add("first").AsRetry())
		b.shows("2")
	})
}

func TestFastCoordinatorLosesNoNote(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.set(func() { a.skew, a.down = 2*time.Hour, true })
		b.must(add("first"))
		w.set(func() { a.down = false })
		a.must(add("second"))
		a.must(add("third"))
		b.must(add("first").AsRetry())
		b.shows("3")
	})
}
