package feed

import (
	"github.com/dunlindb/dunlin/internal/buckets"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/wire"
)

// endpointScan takes a question, and answers with a replica.LogPage.
const endpointScan = "feed.scan"

const messageFormat = 1

// refusals are the errors of a scan that end a cursor, by the codes under which they travel.
var refusals = map[peer.Code]error{10: replica.ErrLogTrimmed, 11: replica.ErrLogRun, 12: replica.ErrLogLosses}

// question asks a member for a scan.
type question struct {
	replica.LogScan
	watch bool // the member wakes the asking node at its next entry
}

func (q *question) fields() []any {
	return []any{
		messageFormat, wire.Max(buckets.MaxName, &q.Bucket), wire.Max(maxKey, &q.Prefix), &q.From.Run, &q.From.Number, &q.From.Seen,
		&q.Since, &q.Epoch, &q.AllRegions, &q.End, wire.Max(replica.MaxLogEntries, &q.Limit), &q.watch,
	}
}

func (q question) encode() []byte { return wire.Marshal(q.fields()...) }

func decodeQuestion(b []byte) (q question, err error) {
	err = wire.UnmarshalFormats(b, q.fields())
	return q, err
}

const logPageFields = 9

func encodeLogPage(p replica.LogPage) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(logPageFields)
	for _, n := range []uint64{messageFormat, p.Next.Run, p.Next.Number, p.Next.Seen, p.Oldest, p.Newest} {
		e.Uint(n)
	}
	e.Bool(p.More)
	e.Bool(p.Owes)
	e.Array(len(p.Entries))
	for _, entry := range p.Entries {
		e.Array(2)
		e.Uint(entry.Number)
		e.String(entry.Key)
	}
	return e.Copy()
}

func decodeLogPage(b []byte) (p replica.LogPage, err error) {
	d := wire.NewDecoder(b)
	d.ArrayOf(logPageFields)
	if d.Uint() != messageFormat {
		d.Fail("unknown format")
	}
	p.Next = replica.LogPosition{Run: d.Uint(), Number: d.Uint(), Seen: d.Uint()}
	p.Oldest, p.Newest, p.More, p.Owes = d.Uint(), d.Uint(), d.Bool(), d.Bool()
	if p.Next.Run == 0 || p.Next.Seen < p.Next.Number {
		d.Fail("no position")
	}
	var last uint64
	for range d.Array(replica.MaxLogEntries) {
		d.ArrayOf(2)
		entry := replica.LogEntry{Number: d.Uint(), Key: d.String(maxKey)}
		if entry.Number <= last || entry.Number > p.Next.Number {
			d.Fail("entries out of order")
		}
		p.Entries, last = append(p.Entries, entry), entry.Number
	}
	return p, d.Done()
}
