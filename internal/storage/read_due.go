package storage

import (
	"context"

	"github.com/dunlindb/dunlin/internal/index"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
)

// agendaBytes is the memory that the reaper's agendas of all slices aim at together. The sweeper's get as much.
const agendaBytes = 4 << 20

// dues says from when on the reaper and the sweeper may have work.
type dues struct{ reap, sweep agenda.Due }

// duesOf returns the due times of a record, as far as its header shows them.
func duesOf(h record.Header) dues {
	d := dues{sweep: sweep.HeaderDue(h)}
	switch {
	case h.Life.Deleted, h.Worn && mayPrune(h):
		d.reap = agenda.Now
	case h.Life.Expiry != 0:
		d.reap = max(agenda.Due(h.Life.Expiry), agenda.Now)
	}
	return d
}

func (d dues) or(e dues) dues { return dues{d.reap.Or(e.reap), d.sweep.Or(e.sweep)} }

// noteDues records the due times of a key of the partition; nil: of some key.
func (t *tree) noteDues(key []byte, d dues) {
	t.reaping.Note(key, d.reap)
	t.sweeping.Note(key, d.sweep)
}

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
