package vclock

import (
	"bytes"
	"cmp"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/property"
)

// The product scans sorted notes. These tests compare each scan with a definition that sorts.

func drawWriteID(t *rapid.T) (id WriteID) {
	id.Key[rapid.SampledFrom([]int{0, 7, 8, 15}).Draw(t, "place")] = rapid.SampledFrom([]byte{0, 1, 'p', 255}).Draw(t, "key")
	id.Body[0], id.Client = rapid.ByteMax(3).Draw(t, "body"), true
	return id
}

// drawNotes draws sorted notes with many equal dates. Some dates come from a wrong clock.
func drawNotes(t *rapid.T, pins bool) (notes []Retired) {
	for range rapid.IntRange(0, 40).Draw(t, "notes") {
		r := Retired{drawWriteID(t), rapid.Int64Range(-1, 5).Draw(t, "at")}
		switch rapid.IntRange(0, 9).Draw(t, "kind") {
		case 8:
			r.At += (48 * time.Hour).Milliseconds()
		case 9:
			if pins {
				r.ID = r.ID.pin()
			}
		}
		notes = append(notes, r)
	}
	return latestNotes(notes)
}

func TestIDsHaveTheOrderOfTheirBytes(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		x, y := drawWriteID(t), drawWriteID(t)
		if want := cmp.Or(bytes.Compare(x.Key[:], y.Key[:]), bytes.Compare(x.Body[:], y.Body[:])); x.Compare(y) != want {
			t.Fatalf("%v and %v: %d", x, y, x.Compare(y))
		}
	})
}

func TestMergedNotesAreTheLatestOfBoth(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		a, b := drawNotes(t, true), drawNotes(t, true)
		if got, want := mergeRetired(a, b), latestNotes(slices.Concat(a, b)); !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	})
}

func TestPurgeKeepsTheLatestNotes(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		o, keep := Object{Retired: drawNotes(t, rapid.Bool().Draw(t, "pins"))}, rapid.IntRange(0, 20).Draw(t, "keep")
		before := slices.Clone(o.Retired)
		var lasting, others []Retired
		for _, r := range o.Retired {
			if o.Lasts(r) {
				lasting = append(lasting, r)
			} else if r.At >= 0 {
				others = append(others, r)
			}
		}
		day := (24 * time.Hour).Milliseconds()
		slices.SortFunc(others, func(x, y Retired) int {
			return cmp.Or(cmp.Compare(x.At/day, y.At/day), cmp.Compare(y.At, x.At), x.ID.Compare(y.ID))
		})
		want := latestNotes(slices.Concat(lasting, others[:min(keep, len(others))]))
		if got := o.Purge(0, keep).Retired; !slices.Equal(got, want) || !slices.Equal(o.Retired, before) || o.HasPins() != (lasting != nil) {
			t.Fatalf("%v, want %v", got, want)
		}
	})
}

func TestAShortContextNamesTheLatestNotes(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		o := Object{Retired: drawNotes(t, true), Siblings: []Sibling{{ID: drawWriteID(t)}}}
		notes := slices.DeleteFunc(slices.Clone(o.Retired), Retired.isPin)
		slices.SortStableFunc(notes, func(x, y Retired) int { return cmp.Compare(y.At, x.At) })
		want := []WriteID{o.Siblings[0].ID}
		for _, r := range notes[:min(len(notes), shortNotes)] {
			if r.At >= 0 {
				want = append(want, r.ID)
			}
		}
		slices.SortFunc(want, WriteID.Compare)
		if got := o.context(0).Short(o).IDs; !slices.Equal(got, slices.Compact(want)) {
			t.Fatalf("%v, want %v", got, want)
		}
	})
}
