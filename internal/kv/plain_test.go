package kv

import (
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/vclock"
)

// A PUT with replace=true reaches one replica, and its client repeats the PUT. The read finds the first attempt, the coordinator
// does not. Another client has read the first attempt, and replaces the value. The second attempt does not bring the value back.
func TestARepeatedReplaceIsNoSecondWrite(t *testing.T) {
	w := newWorld(t)
	w.put("old")
	other := vclock.Record{Object: w.record.Object}
	w.put("mine", replacing, named("one"))
	first, read := w.record, w.get(nil)

	w.beforeCall(2, func() { w.record = other }) // the write, after its read
	w.put("mine", replacing, named("one"))
	w.holds("mine")

	w.record = w.record.Absorb(first.Object)
	w.put("next", after(read))
	w.holds("next")
}

// The first attempt of a conditional delete reached one replica. Somebody else has written a value beside since. The client
// repeats the delete: the node's read hears the replica with the tombstone, the coordinator's read the two others. The delete is
// acknowledged by these two, and must have deleted there what it named.
func TestARepeatedWriteReplacesWhereItIsAcknowledged(t *testing.T) {
	for _, name := range []string{"delete", "replace"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			version := w.put("zero").Version
			rest := vclock.Record{Object: w.record.Object}
			value, options := "mine", []option{named("x"), replacing}
			if name == "delete" {
				value, options = "", []option{named("x"), deleting, only(Conditions{Match: &Versions{List: []string{version}}})}
			}
			w.put(value, options...)
			first := w.record // of the replica that the first attempt reached

			w.record = rest
			w.put("other")
			others := w.record

			w.record = vclock.Record{Object: vclock.Merge(first.Object, others.Object)}
			w.beforeCall(2, func() { w.record = others })
			w.put(value, options...)
			if slices.Contains(values(w.record.Object), "zero") {
				t.Error("two replicas have acknowledged the write, and still show what it was to replace")
			}
		})
	}
}
