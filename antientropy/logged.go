package antientropy

import (
	"context"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// fillOf returns what an object that this node takes means for the log of its bucket's changes. The first copy of a gained partition is
// quiet, or each change of members would report every moved key. Any later difference shows a write that not all sources have, and
// the quiet copies may just have made it a majority.
func (x *exchange) fillOf(pt *part) replica.Fill {
	if !pt.want {
		return replica.FillNone
	}
	if mark, _ := x.s.deps.Local.Marks(pt.id); mark&replica.MarkFilling != 0 && !x.s.fills.wasCopied(pt) {
		return replica.FillFirst
	}
	return replica.FillLater
}

// logGives logs the keys that only this node has, in the partitions with which it is being filled. It merges nothing into each. The
// peer would log them itself, but it may refuse them, and its log may end with the change.
func (x *exchange) logGives(ctx context.Context, gives []replica.Key) error {
	var nothing []named
	var of []*part
	for _, k := range gives {
		if pt := x.parts[k.Partition]; pt.want && x.s.deps.HasLog != nil && x.s.deps.HasLog(k.Bucket) {
			nothing = append(nothing, named{bucket: k.Bucket, key: k.Key, round: x.s.deps.Local.Round(k.Partition)})
			of = append(of, pt)
		}
	}
	errs, err := x.s.mergeAll(ctx, x.e, nothing, func(int) replica.Fill { return replica.FillLater })
	for i := range errs {
		if errs[i] != nil {
			x.left(of[i])
		}
	}
	return err
}
