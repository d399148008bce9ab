package feed

import (
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/wire"
)

// endpointScan takes a question, and answers with a reply.
const endpointScan = "feed.scan"

// Release 0.4 reads a question of format 2 as one of format 1. It reads only answers of format 1, so an answer has its question's format.
const (
	firstFormat   = 1
	messageFormat = 2
)

// refusals are the errors of a scan that end a cursor, by the codes under which they travel.
var refusals = map[peer.Code]error{10: replica.ErrLogTrimmed, 11: replica.ErrLogRun, 12: replica.ErrLogLosses}

// question asks a member for a scan.
type question struct {
	replica.LogScan
	watch  bool // the member wakes the asking node at its next entry with the prefix
	recent bool // the asking node reads answers of format 2
}

const firstQuestionFields = 12

func (q *question) fields() []any {
	return []any{
		messageFormat, wire.Max(buckets.MaxName, &q.Bucket), wire.Max(maxKey, &q.Prefix), &q.From.Run, &q.From.Number, &q.From.Seen,
		&q.Since, &q.Epoch, &q.AllRegions, &q.End, wire.Max(replica.MaxLogEntries, &q.Limit), &q.watch,
		&q.recent, &q.Ahead, &q.Young, &q.Pin,
	}
}

func (q question) encode() []byte { return wire.Marshal(q.fields()...) }

func decodeQuestion(b []byte) (q question, err error) {
	err = wire.UnmarshalFormats(b, q.fields(), firstQuestionFields)
	return q, err
}

// reply is a member's answer to a question.
type reply struct {
	replica.LogPage
	now int64 // the member's time after the scan, in Unix milliseconds; 0: unknown
}

// replyFields is the number of fields by format.
var replyFields = map[uint64]int{firstFormat: 9, messageFormat: 11}

func (p reply) encode(format uint64) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(replyFields[format])
	for _, n := range []uint64{format, p.Next.Run, p.Next.Number, p.Next.Seen, p.Oldest, p.Newest} {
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
	if format > firstFormat {
		e.Bool(p.Pinned)
		e.Int(p.now)
	}
	return e.Copy()
}

func decodeReply(b []byte) (p reply, err error) {
	d := wire.NewDecoder(b)
	fields, format := d.Array(replyFields[messageFormat]), d.Uint()
	if want, known := replyFields[format]; !known || fields != want {
		d.Fail("unknown format")
	}
	p.Next = replica.LogPosition{Run: d.Uint(), Number: d.Uint(), Seen: d.Uint()}
	p.Oldest, p.Newest, p.More, p.Owes = d.Uint(), d.Uint(), d.Bool(), d.Bool()
	if p.Next.Run == 0 || p.Next.Seen < p.Next.Number {
		d.Fail("no position")
	}
	var last uint64
	for range d.Array(replica.MaxLogAhead) {
		d.ArrayOf(2)
		entry := replica.LogEntry{Number: d.Uint(), Key: d.String(maxKey)}
		if entry.Number <= last || entry.Number > p.Next.Number {
			d.Fail("entries out of order")
		}
		p.Entries, last = append(p.Entries, entry), entry.Number
	}
	if format > firstFormat {
		p.Pinned, p.now = d.Bool(), d.Int()
	}
	return p, d.Done()
}
