package storage

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
)

// dueScan reads the records that an agenda has due.
type dueScan struct {
	s      *reader
	agenda *agenda.Agenda
	size   agenda.Size
	prefix []byte
	pass   func(key []byte) []byte // as groups.pass
	now    int64                   // Unix milliseconds
	turns  turns
}

// visitor handles the records of a dueScan.
type visitor interface {
	// visit returns when a record is due again. It may keep neither the key nor the value.
	visit(key []byte, e index.Entry) agenda.Due
	// full reports whether the scan is to pause.
	full() bool
}

// newDueScan returns a scan of one of the agendas of partition p, whose tree is t.
func (s *reader) newDueScan(p int, t *tree, a *agenda.Agenda, now int64) *dueScan {
	t.mu.Lock()
	held := t.contents
	t.mu.Unlock()
	g := s.groups()
	return &dueScan{
		s: s, agenda: a, now: now, prefix: g.prefix(spaceObject, p), pass: func(key []byte) []byte { return g.pass(p, key) },
		size: agenda.Size{Keys: held.Keys + held.Tombstones, Bytes: agendaBytes / max(1, s.opt.Partitions)},
	}
}

// run continues behind the agenda's last scan, until the visitor is full or the keys end.
func (d *dueScan) run(ctx context.Context, v visitor) error {
	for !v.full() {
		if err := ctx.Err(); err != nil {
			return err
		}
		sc := d.agenda.Next(d.now, d.size)
		if sc == nil {
			break
		}
		if err := d.s.view(func(txn index.Txn) error { return d.read(txn, sc, v) }); err != nil {
			sc.Pause(nil)
			return err
		}
	}
	return nil
}

// read visits at most maxScan records of a range. It ends sc unless it fails.
func (d *dueScan) read(txn index.Txn, sc *agenda.Scan, v visitor) error {
	it := txn.Iterate(d.prefix, []byte(sc.From))
	defer it.Close()
	read := 0
	defer func() { d.s.metrics.scanned.Add(float64(read)) }()
	for it.Valid() && (sc.Until == "" || string(it.Key()) < sc.Until) {
		if next := d.pass(it.Key()); next != nil {
			it.Seek(next)
			continue
		}
		if v.full() || read == maxScan {
			sc.Pause(it.Key())
			return nil
		}
		e, err := it.Entry()
		if err != nil {
			return readError(err)
		}
		if read%64 == 0 {
			d.turns.next()
		}
		read++
		sc.Saw(it.Key(), v.visit(it.Key(), e))
		it.Next()
	}
	sc.Finish()
	return nil
}

// walkBytes is how much one step of a walk reads. A value in the journal counts as a whole block.
const walkBytes = 1 << 20

// expiryWalk reads the expiries of a bucket's records, for the bucket's log.
type expiryWalk struct {
	s     *reader
	txn   index.Txn
	pass  changelog.Pass
	bytes int
}

// walkExpiries implements changelog.Deps.Expiries.
func (s *reader) walkExpiries(bucket string, at changelog.Walk, visit func(changelog.Expiring) bool) (next []byte, err error) {
	err = s.view(func(txn index.Txn) error {
		w, it := expiryWalk{s: s, txn: txn, pass: at.Pass}, txn.Iterate([]byte{spaceObject}, at.From)
		defer it.Close()
		var turns turns
		var prefix []byte
		for room := true; it.Valid(); {
			key, slice := it.Key(), partitionOf(it.Key())
			if !room || w.bytes >= walkBytes {
				next = bytes.Clone(key)
				return nil
			}
			turns.next()
			if prefix = record.AppendRange(prefix[:0], slice, bucket); !bytes.HasPrefix(key, prefix) {
				if bytes.Compare(key, prefix) > 0 {
					if slice >= maxSlice {
						return nil
					}
					slice++
				}
				it.Seek(record.AppendRange(nil, slice, bucket))
				continue
			}
			e, err := it.Entry()
			if err != nil {
				return readError(err)
			}
			expiries, err := w.read(key, e.Value)
			if err != nil && !errors.Is(err, ErrCorrupt) { // healing writes a corrupt record again, with its alarms
				return err
			}
			if len(expiries) > 0 {
				room = visit(changelog.Expiring{Key: string(key[len(prefix):]), Slice: slice, Expiries: expiries})
			}
			it.Next()
		}
		return nil
	})
	return next, err
}

// read returns the expiries of a record that belong to the walk's pass.
func (w *expiryWalk) read(key, value []byte) (expiries []int64, err error) {
	w.bytes += len(key) + len(value)
	h, payload, err := record.Decode(key, value)
	if err != nil || sweep.Empty(h.Life) {
		return nil, err
	}
	add := func(l replica.Life) {
		if l.Expiry != 0 && !sweep.Empty(l) && !slices.Contains(expiries, l.Expiry) {
			expiries = append(expiries, l.Expiry)
		}
	}
	add(h.Life)
	add(h.Winner)
	if w.pass == changelog.Headers {
		return expiries, nil
	}
	if h.Journaled {
		l, err := w.s.fetch(w.txn, key)
		if w.bytes += max(h.Size, singleRead); err != nil || !l.found {
			return nil, err
		}
		payload = l.payload
	} else if payload, err = h.Unpack(payload); err != nil {
		return nil, err
	}
	o, err := record.DecodeObject(payload)
	known := len(expiries)
	for _, s := range o.Siblings {
		add(replica.Life{Deleted: s.Deleted, Expiry: s.Expiry})
	}
	return expiries[known:], err
}
