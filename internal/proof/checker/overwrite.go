package checker

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// forever is later than all operations.
const forever = time.Duration(math.MaxInt64)

// mayBeGone returns a function that reports whether a reader may lack the value of a put. The reader nil is the end.
//
// On a key with overwrites, some overwrite could have seen almost every value. So a put counts only if it has left a trace: the
// read shows its value, or the context of a write that counts has covered that value. Every delete counts, since reads may hide it.
// An overwrite that another overwrite has replaced adds nothing, because the second one has read later.
func (k *keyHistory) mayBeGone(reader *Operation) func(p *Operation) bool {
	if !k.overwritten {
		return func(p *Operation) bool { return k.maySupersede(p, reader) }
	}
	var counting []*Operation
	for _, w := range k.writes {
		if !w.Again && (w.Kind == Delete || slices.Contains(cmp.Or(reader, k.end).Got, w.Value)) {
			counting = append(counting, w)
		}
	}
	covered, lastRead := map[string]bool{}, time.Duration(-1)
	for i := 0; i < len(counting); i++ {
		w := counting[i]
		if !w.mayPrecede(reader) {
			continue
		}
		if w.Blind {
			lastRead = max(lastRead, k.readsUntil(w, reader))
		}
		for _, v := range slices.Concat(w.Sure, w.Maybe) {
			if p := k.puts[v]; p != nil && !covered[v] {
				covered[v], counting = true, append(counting, p)
			}
		}
	}
	return func(p *Operation) bool { return covered[p.Value] || p.Start <= lastRead }
}

// mayPrecede reports whether a reader may see an effect of the write. The reader nil is the end.
func (o *Operation) mayPrecede(reader *Operation) bool {
	return o.Outcome != None && (reader == nil || o.Start <= reader.End) // in virtual time, much is at once
}

// readsUntil returns the latest time at which a node may have read the context of a blind write. A repetition counts unless it must
// find the first request.
func (k *keyHistory) readsUntil(w, reader *Operation) (until time.Duration) {
	for _, o := range append([]*Operation{w}, k.again[w.Idempotent]...) {
		switch {
		case !o.mayPrecede(reader) || k.finds(o, o):
		case o.mayComeLater():
			return forever
		default:
			until = max(until, o.End)
		}
	}
	return until
}

// outlived checks a read of an lww bucket against the overwrites that had to find its value. These win whatever the clocks say.
func (k *keyHistory) outlived(r, reader *Operation) (out []Violation) {
	for _, v := range r.Got {
		p := k.puts[v]
		if p == nil || !k.overwritten {
			continue
		}
		for _, w := range k.blinds {
			if k.overwrites(w, p) && k.hides(w, p, reader) {
				out = append(out, k.bad(Stale, "read though overwritten: %v after %v by %v", p, w, r))
				break
			}
		}
	}
	return out
}

// mayOutlast reports whether an unanswered attempt of p may have a later stamp than the write that replaced p, because clocks differ.
// No note removes that copy. The story sim/testdata/cases/replace_retry_fast_clock.txt reproduces that.
func (k *keyHistory) mayOutlast(p *Operation) bool {
	clocksDiffer := k.skew > time.Millisecond // stamps have whole milliseconds
	return p.Resent && clocksDiffer && slices.ContainsFunc(k.writes, func(w *Operation) bool {
		replaces := w.Blind && w.Value != p.Value || slices.Contains(w.Sure, p.Value)
		return replaces && w.Outcome != None && p.Start <= w.End && w.Start <= p.End+k.skew
	})
}
