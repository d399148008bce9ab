// Package lastbackup keeps the time of the cluster's last complete backup on every node.
//
// The backup command reports to one node, and internal/catalog/spread brings the record to the others. The package knows nothing
// of backup files. A later report replaces a time that a wrong clock has put in the future. The only goroutine is that
// of internal/catalog/spread.
package lastbackup

import (
	"cmp"
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/wire"
)

const (
	recordName    = "last"
	recordVersion = 1
)

// record has times in Unix milliseconds.
type record struct {
	reported int64 // orders the records: it grows with each report, even if the clock went back
	begun    int64
}

// Name implements spread.Record.
func (record) Name() string { return recordName }

// Bytes implements spread.Record.
func (r record) Bytes() []byte { return wire.Marshal(recordVersion, &r.reported, &r.begun) }

// Identity implements spread.Record.
func (r record) Identity() []byte { return r.Bytes() }

func parse(b []byte) (r record, err error) {
	err = wire.Unmarshal(b, recordVersion, &r.reported, &r.begun)
	return r, err
}

func merge(a, b record) record {
	if cmp.Or(cmp.Compare(a.reported, b.reported), cmp.Compare(a.begun, b.begun)) < 0 {
		return b
	}
	return a
}

// Registry holds the record. It is safe for concurrent use.
type Registry struct {
	*spread.Table[record]
	now func() time.Time
}

// New loads what the store holds. It starts nothing.
func New(d spread.Deps, now func() time.Time) (*Registry, error) {
	table, err := spread.New(d, spread.Kind[record]{
		What: "times of backups", Stored: "backup/", Endpoints: "backup.", Most: 1, Parse: parse, Merge: merge,
	})
	return &Registry{table, now}, err
}

// Begun returns when the last complete backup began, or the zero time if none was reported. It takes no lock.
func (r *Registry) Begun() time.Time {
	if last, known := r.All()[recordName]; known {
		return time.UnixMilli(last.begun).UTC()
	}
	return time.Time{}
}

// Report records a complete backup that began age ago, unless a younger one is known. The record is on this node's disk
// when Report returns nil. Members that do not confirm it pull it later.
func (r *Registry) Report(ctx context.Context, age time.Duration) error {
	_, err := r.Change(ctx, recordName, func(old record, _ bool) (record, error) {
		now := r.now().UnixMilli()
		next := record{reported: max(now, old.reported+1), begun: now - age.Milliseconds()}
		if old.begun <= now {
			next.begun = max(next.begun, old.begun)
		}
		return next, nil
	})
	return err
}
