package antientropy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// To find the keys of differing leaves, each side reads the partition once. The node that began the exchange sends a fingerprint for
// each of its records in those leaves. The peer answers which of them it holds, and lists its other records.

// scanRecords is how many records one piece of work looks at.
const scanRecords = 1024

// ownRange is a range with this node's records in it.
type ownRange struct {
	replica.Range
	entries []replica.KeyEntry
}

// diff gathers the keys that differ in some ranges, at most one of each partition.
func (x *exchange) diff(ctx context.Context, unread []replica.Range) (err error) {
	for _, r := range unread {
		x.parts[r.Partition].equal = []int{replica.AllLeaves} // until a key differs
	}
	var read []ownRange
	for len(unread)+len(read) > 0 {
		if read, unread, err = x.readRanges(ctx, read, unread); err != nil {
			return fmt.Errorf("listing own keys: %w", err)
		}
		if read, err = x.probeRanges(ctx, read); err != nil {
			return err
		}
		if err := x.flushIfFull(ctx); err != nil {
			return err
		}
	}
	return nil
}

// readRanges moves ranges from unread to read, until those fill a request. It splits a range that is too long.
func (x *exchange) readRanges(ctx context.Context, read []ownRange, unread []replica.Range) ([]ownRange, []replica.Range, error) {
	room := maxPrints
	for i := range read {
		room -= len(read[i].entries)
	}
	for len(unread) > 0 && len(read) < maxSpans && room >= scanRecords {
		rest := &unread[0]
		own, more := ownRange{Range: *rest}, true
		for more && room >= scanRecords {
			var page []replica.KeyEntry
			var err error
			if page, rest.After, more, err = x.s.scan(ctx, *rest); err != nil {
				return nil, nil, err
			}
			own.entries, room = append(own.entries, page...), room-len(page)
		}
		if more {
			own.Until = rest.After
		} else {
			unread = unread[1:]
		}
		read = append(read, own)
	}
	return read, unread, nil
}

// scan reads the next piece of a range, and queues its damaged records for healing.
func (s *Syncer) scan(ctx context.Context, r replica.Range) (page []replica.KeyEntry, next replica.Cursor, more bool, err error) {
	page, next, more, err = s.deps.Local.Scan(ctx, r, scanRecords)
	for i := range page {
		s.noteDamage(r.Partition, &page[i])
	}
	return page, next, more, err
}

// probeRanges compares ranges with the peer in one message. It returns what the peer has not answered.
func (x *exchange) probeRanges(ctx context.Context, read []ownRange) ([]ownRange, error) {
	m := diffRequest{epoch: x.epoch()}
	for _, own := range read {
		p := probe{Range: own.Range}
		for i := range own.entries {
			if print, ok := fingerprint(&own.entries[i]); ok {
				p.prints = append(p.prints, print)
			}
		}
		m.probes = append(m.probes, p)
	}
	b, err := x.call(ctx, EndpointDiff, m.encode())
	if err != nil {
		return nil, err
	}
	reply, err := decodeDiffReply(b)
	if err != nil {
		return nil, err
	}
	n, stopped := len(reply.others.lists), reply.stopped != replica.Cursor{}
	if n == 0 || n > len(read) || !reply.held.fits(m.prints()) || stopped && compareCursors(reply.stopped, read[n-1].After) <= 0 {
		return nil, errors.New("the peer's differences do not fit the ranges that were asked")
	}
	bit := 0
	for i, theirs := range reply.others.lists {
		own := &read[0]
		pt, mine := x.parts[own.Partition], own.entries
		if stopped && i == n-1 {
			if end := slices.IndexFunc(mine, func(k replica.KeyEntry) bool { return compareCursors(cursorOf(&k), reply.stopped) > 0 }); end >= 0 {
				mine = mine[:end]
			}
			own.After, own.entries = reply.stopped, own.entries[len(mine):]
		} else {
			read = read[1:]
		}
		unmatched := &localList{done: true}
		for j := range mine {
			_, sent := fingerprint(&mine[j])
			if sent && reply.held.has(bit) {
				x.moved.Compared++
			} else {
				unmatched.page = append(unmatched.page, mine[j])
			}
			if sent {
				bit++
			}
		}
		err := join(ctx, unmatched, list{entries: theirs.entries}, func(mine, theirs *replica.KeyEntry) {
			if !x.note(pt, mine, theirs) {
				pt.equal = nil
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return read, nil
}

func cursorOf(k *replica.KeyEntry) replica.Cursor {
	return replica.Cursor{Bucket: k.Bucket, Key: k.Key}
}

func (s *Syncer) serveDiff(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	m, err := decodeDiffRequest(body)
	if err != nil {
		return nil, badRequest(err)
	}
	e, err := s.meet(ctx, from, m.epoch, false)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(m.probes, func(p probe) bool { return !s.shares(e, p.Partition, from) }) {
		return nil, errNotOurs
	}
	d := diffing{began: time.Now(), reply: diffReply{held: newBitmap(m.prints())}}
	for _, p := range m.probes {
		if err := s.answerProbe(ctx, &d, p); err != nil {
			return nil, err
		}
		if d.reply.stopped != (replica.Cursor{}) || d.full() {
			break
		}
	}
	return d.reply.encode(), s.stillAs(e)
}

// diffing is an answer of differences that is being made.
type diffing struct {
	began   time.Time
	reply   diffReply
	prints  int // of the probes so far
	entries int
	size    int // bytes
}

// full reports whether another piece might not fit the answer, or would delay it too much.
func (d *diffing) full() bool {
	return d.entries+scanRecords > maxEntries || d.size >= keysBytes || time.Since(d.began) >= answerWithin
}

// answerProbe adds a probe's differences to the answer, piece by piece, until the range ends or the answer is full.
func (s *Syncer) answerProbe(ctx context.Context, d *diffing, p probe) error {
	bits := make(map[uint64]int, len(p.prints))
	for _, print := range p.prints {
		bits[print] = d.prints
		d.prints++
	}
	var others list
	for more := true; more; {
		done, err := s.courtesy.turn(ctx)
		if err != nil {
			return err
		}
		var page []replica.KeyEntry
		page, p.After, more, err = s.scan(ctx, p.Range)
		done()
		if err != nil {
			return storeFailed(err)
		}
		for i := range page {
			print, ok := fingerprint(&page[i])
			if bit, sent := bits[print]; ok && sent {
				d.reply.held.set(bit)
				continue
			}
			others.entries = append(others.entries, page[i])
			d.entries, d.size = d.entries+1, d.size+len(page[i].Bucket)+len(page[i].Key)+24
		}
		if more && d.full() {
			d.reply.stopped = p.After
			break
		}
	}
	d.reply.others.lists = append(d.reply.others.lists, others)
	return nil
}
