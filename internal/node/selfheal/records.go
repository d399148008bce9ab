package selfheal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// Every node holds two records.
const (
	pauseRecord = "pause"
	// healingRecord is written before the proposal, so that a crash of the proposer hides no healing. It counts once its member is removed.
	healingRecord = "healing"
)

const (
	recordVersion = 1
	untilResumed  = math.MaxInt64
)

type record struct {
	name    string
	written int64 // Unix milliseconds; grows with each change, even if a clock went back

	until int64 // of a pause: Unix milliseconds, or untilResumed

	id, member, spare string // of a healing
}

func (r *record) fields() []any {
	return []any{recordVersion, &r.name, &r.written, &r.until, &r.id, &r.member, &r.spare}
}

// Name implements spread.Record.
func (r record) Name() string { return r.name }

// Bytes implements spread.Record.
func (r record) Bytes() []byte { return wire.Marshal(r.fields()...) }

// Identity implements spread.Record.
func (r record) Identity() []byte { return r.Bytes() }

func parse(b []byte) (r record, err error) {
	if err := wire.Unmarshal(b, r.fields()...); err != nil {
		return r, err
	}
	return r, spread.CheckName(r.name)
}

func merge(a, b record) record {
	if cmp.Or(cmp.Compare(a.written, b.written), bytes.Compare(a.Bytes(), b.Bytes())) < 0 {
		return b
	}
	return a
}

var recordKind = spread.Kind[record]{
	What: "records of healing", Stored: "selfheal/", Endpoints: "selfheal.", Most: 2, Parse: parse, Merge: merge,
}

// write stores a record here and on the live members. It first takes over their records, so that the new one outranks them.
func (k *Keeper) write(ctx context.Context, r record) (missing []ring.NodeID, err error) {
	short, cancel := context.WithTimeout(ctx, time.Second) // a frozen member must leave time for the change
	defer cancel()
	k.records.Sync(short)
	return k.records.Change(ctx, r.name, func(old record, _ bool) (record, error) {
		r.written = max(k.Now().UnixMilli(), old.written+1)
		return r, nil
	})
}

// Pause implements admin.SelfHealing.
func (k *Keeper) Pause(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return k.setPause(ctx, untilResumed)
	}
	return k.setPause(ctx, k.Now().Add(d).UnixMilli())
}

// Resume implements admin.SelfHealing.
func (k *Keeper) Resume(ctx context.Context) error { return k.setPause(ctx, 0) }

// setPause succeeds when two members have the record. A healing needs all members but one, so one of the two takes part.
func (k *Keeper) setPause(ctx context.Context, until int64) error {
	if err := k.Ready(); err != nil {
		return fmt.Errorf("ask another node, because this one is %w", err)
	}
	others := k.Records.Members()
	missing, err := k.write(ctx, record{name: pauseRecord, until: until})
	if err != nil {
		return fmt.Errorf("ask another node, because this one cannot store the request: %w", err)
	}
	if len(others) > 0 && !slices.ContainsFunc(others, func(id ring.NodeID) bool { return !slices.Contains(missing, id) }) {
		return errors.New("no other member has confirmed the request, so it takes effect only when this node reaches one; ask another node")
	}
	return nil
}

// pause reports whether healing is paused, and the end of a pause that has one.
func (k *Keeper) pause() (paused bool, until time.Time) {
	r := k.records.All()[pauseRecord]
	if r.until != untilResumed && r.until > k.Now().UnixMilli() {
		return true, time.UnixMilli(r.until).UTC()
	}
	return r.until == untilResumed, time.Time{}
}

// lastHealing returns the record of the latest healing that was decided, and the id of its member.
func (k *Keeper) lastHealing() (r record, id ring.NodeID, known bool) {
	r = k.records.All()[healingRecord]
	id, err := ring.ParseNodeID(r.id)
	e := k.Cluster.Epochs()
	return r, id, err == nil && e != nil && e.Newest().Layout().IsRemoved(id)
}
