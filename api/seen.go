package api

import (
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

// unshown is for an answer without the values: a context that covered a sibling which this client has neither
// read nor written would let its next write replace what nobody has seen.
func (res *written) unshown(wr write, id vclock.WriteID, exact bool) {
	context, all := seenBy(res.shown, wr.context, id, exact)
	res.token = wr.tokenOf(context)
	if !all {
		res.etag = "" // it names the unseen ones, too
	}
}

// seenBy returns the context for a client that has read what before covers and made the write of that id, and whether this is all there is to see.
// exact: the write has replaced no more than before covers.
//
// Beside unseen siblings, the context gains the write's own dot, or nothing. A replica that is behind takes a context for the truth: it would drop a value
// without getting what replaced it, or keep one that the write has replaced. So the write stays uncovered, and the client's next one stands beside it,
// if it is not exact, or if the vector would cover earlier dots of its actor with it.
func seenBy(s shown, before vclock.Context, id vclock.WriteID, exact bool) (context vclock.Context, all bool) {
	isOwn := func(v vclock.Sibling) bool { return v.ID == id }
	var unseen []vclock.Sibling
	for _, v := range slices.Concat(s.Live, s.Twins) {
		if !isOwn(v) && !before.Vector.Covers(v.Dot) {
			unseen = append(unseen, v)
		}
	}
	if len(unseen) == 0 {
		return s.Context, true
	}
	context = before
	// A client that goes on with the context of each answer would gather ids for ever.
	context.IDs = slices.DeleteFunc(slices.Clone(before.IDs), func(id vclock.WriteID) bool { return !slices.Contains(s.Context.IDs, id) })
	for _, own := range slices.Concat(s.Live, s.Twins, s.Deleted) {
		with := context.Vector.With(own.Dot)
		coversMore := !context.Vector.Descends(with.Without(own.Dot)) || slices.ContainsFunc(unseen, func(v vclock.Sibling) bool { return with.Covers(v.Dot) })
		if !isOwn(own) || !exact || coversMore {
			continue
		}
		context.Vector, context.Stamp = with, max(context.Stamp, own.Stamp)
		if at, found := slices.BinarySearchFunc(context.IDs, id, vclock.WriteID.Compare); id.Client && !found {
			context.IDs = slices.Insert(context.IDs, at, id)
		}
	}
	return context, false
}

// union covers what either context covers.
func union(c, d vclock.Context) vclock.Context {
	ids := slices.Concat(c.IDs, d.IDs)
	slices.SortFunc(ids, vclock.WriteID.Compare)
	return vclock.Context{Vector: c.Vector.Merge(d.Vector), Stamp: max(c.Stamp, d.Stamp), IDs: slices.Compact(ids)}
}
