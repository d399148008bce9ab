package lastdrop

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/vclock"
)

// askWithin bounds the wait for other members' records.
const askWithin = time.Second

// Resets holds, for each bucket, the stamp of the latest properties that a drop has reset. It is safe for concurrent use.
type Resets struct{ *spread.Table[record] }

// NewResets loads what the store holds. It starts nothing.
func NewResets(d spread.Deps) (*Resets, error) {
	table, err := spread.New(d, spread.Kind[record]{
		What: "resets of dropped buckets", Stored: "reset/", Endpoints: "resets.", Most: 2 * maxBuckets, Parse: parse, Merge: merge,
	})
	return &Resets{table}, err
}

// Record notes that a drop is about to reset the properties of a stamp, in the same way as Registry.Record.
func (r *Resets) Record(ctx context.Context, bucket string, properties vclock.Stamp) error {
	return raise(ctx, r.Table, bucket, func(old int64) int64 { return max(old, int64(properties)) })
}

// Covers reports whether a drop has reset the properties of a stamp, or later ones. Before it says no, it asks the live members:
// a node that was away may have learned of the new properties first.
func (r *Resets) Covers(ctx context.Context, bucket string, properties vclock.Stamp) bool {
	covers := func() bool {
		last, known := r.All()[bucket]
		return known && vclock.Stamp(last.at) >= properties
	}
	if covers() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	r.Sync(ctx)
	return covers()
}
