package health

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// Endpoint takes the caller's report, and answers with this node's.
const Endpoint = "node.health"

const (
	reportVersion = 1
	// maxMillis is in the year 2248, so the difference of two times fits a time.Duration.
	maxMillis  = int64(1) << 43
	maxAccused = 255
)

// report is what a node says of itself.
type report struct {
	machine, used uint64 // Unix milliseconds
	standing      standing
	disk          string // a Sickness
	accused       string // the ids of the members that the node holds for shaky, one after another
}

func (r *report) fields() []any {
	return []any{
		reportVersion, wire.Max(maxMillis, &r.machine), wire.Max(maxMillis, &r.used), &r.standing, &r.disk,
		wire.Max(maxAccused*len(ring.NodeID{}), &r.accused),
	}
}

func (r report) encode() []byte { return wire.Marshal(r.fields()...) }

func decodeReport(b []byte) (r report, err error) {
	err = wire.UnmarshalFormats(b, r.fields())
	return r, err
}

func millis(t time.Time) uint64 { return uint64(min(max(t.UnixMilli(), 0), maxMillis)) }

func joinIDs(ids []ring.NodeID) string {
	var b []byte
	for _, id := range ids {
		b = append(b, id[:]...)
	}
	return string(b)
}

func splitIDs(text string) (ids []ring.NodeID) {
	for size := len(ring.NodeID{}); len(text) >= size; text = text[size:] {
		ids = append(ids, ring.NodeID([]byte(text[:size])))
	}
	return ids
}

// sickness returns that of the disk. A later program's word counts as DiskFailing.
func (r report) sickness() Sickness {
	if s := Sickness(r.disk); s == "" || slices.Contains(Sicknesses, s) {
		return s
	}
	return DiskFailing
}

// reading compares the report with this machine's clock. The call began at sent, and took roundTrip.
func (r report) reading(name string, sent time.Time, roundTrip time.Duration) *reading {
	middle := sent.Round(0).Add(roundTrip / 2)
	offset := func(ms uint64) time.Duration { return time.UnixMilli(int64(ms)).Sub(middle) }
	return &reading{name: name, machine: offset(r.machine), used: offset(r.used), blur: roundTrip / 2, standing: r.standing}
}
