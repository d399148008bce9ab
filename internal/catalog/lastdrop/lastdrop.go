// Package lastdrop keeps, on every node, the time at which each bucket was last dropped, and which properties that drop has reset.
//
// A bucket's keys do not show whether it was dropped and written again, but a repeated import must know that. A follower must
// know whether a drop has ended its feed. The package knows nothing of keys, and of properties only their stamps. A bucket's time and
// stamp only grow. The only goroutines are those of internal/catalog/spread.
package lastdrop

import (
	"context"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/wire"
)

const (
	recordVersion = 1
	// maxBuckets bounds the names that one node adds. A node holds twice as many, because both sides of a split may add them.
	maxBuckets = 10_000
)

type record struct {
	bucket string
	at     int64 // Unix milliseconds, or a stamp
}

func (r *record) fields() []any {
	return []any{recordVersion, wire.Max(spread.MaxName, &r.bucket), &r.at}
}

// Name implements spread.Record.
func (r record) Name() string { return r.bucket }

// Bytes implements spread.Record.
func (r record) Bytes() []byte { return wire.Marshal(r.fields()...) }

// Identity implements spread.Record.
func (r record) Identity() []byte { return r.Bytes() }

func parse(b []byte) (r record, err error) {
	if err := wire.Unmarshal(b, r.fields()...); err != nil {
		return r, err
	}
	return r, spread.CheckName(r.bucket)
}

func merge(a, b record) record { return record{a.bucket, max(a.at, b.at)} }

// Registry holds the times. It is safe for concurrent use.
type Registry struct {
	*spread.Table[record]
	now func() time.Time
}

// New loads what the store holds. It starts nothing.
func New(d spread.Deps, now func() time.Time) (*Registry, error) {
	table, err := spread.New(d, spread.Kind[record]{
		What: "times of drops", Stored: "drop/", Endpoints: "drops.", Most: 2 * maxBuckets, Parse: parse, Merge: merge,
	})
	return &Registry{table, now}, err
}

// At returns when a bucket was last dropped, and whether a drop is known. It takes no lock.
func (r *Registry) At(bucket string) (time.Time, bool) {
	last, known := r.All()[bucket]
	return time.UnixMilli(last.at).UTC(), known
}

// Record notes a drop on this node's disk and at the live members. Members that do not confirm it pull it later.
// Record does nothing for a new name beyond the limit.
func (r *Registry) Record(ctx context.Context, bucket string) error {
	return raise(ctx, r.Table, bucket, func(old int64) int64 { return max(r.now().UnixMilli(), old+1) })
}

// raise changes a bucket's number, and does nothing for a new name beyond the limit.
func raise(ctx context.Context, t *spread.Table[record], bucket string, next func(old int64) int64) error {
	_, err := t.Change(ctx, bucket, func(old record, known bool) (record, error) {
		if !known && len(t.All()) >= maxBuckets {
			return old, spread.ErrTooMany
		}
		return record{bucket, next(old.at)}, nil
	})
	if errors.Is(err, spread.ErrTooMany) {
		return nil
	}
	return err
}
