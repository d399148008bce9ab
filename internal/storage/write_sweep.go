package storage

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
	"github.com/dunlindb/dunlin/vclock"
)

const (
	// sweepEvery is the time between two sweeps. A sweep drops what had expired at the time of the one before.
	sweepEvery = 20 * time.Second
	// The sweeper gives the shards at most sweepTasks records at once, or records of sweepBytes.
	sweepTasks = 128
	sweepBytes = 2 << 20
	// hintAgendaBytes is the memory that the agenda of all hints aims at.
	hintAgendaBytes = 256 << 10
)

// Sweeper drops expired values and old notes from the store's records and hints. sweep/DESIGN.md has the reasons.
type Sweeper struct {
	s         *writer
	hints     agenda.Agenda
	reminders sweep.Reminders
	spared    atomic.Bool // an expired counter, set or document has stayed, because the disk had room
}

// SweepDeps is what the sweeper needs of its node.
type SweepDeps struct {
	// Passed returns a time that has passed even if one clock is wrong. Nothing is swept while it returns false.
	Passed func() (time.Time, bool)
	// Rewrite makes a strong key drop its expired value and its old notes, if that is this node's task. No replica may do so alone.
	Rewrite func(ctx context.Context, bucket, key string)
}

// Sweeper returns the store's sweeper.
func (s *writer) Sweeper() *Sweeper { return &s.sweeper }

// Run sweeps until ctx ends. Call it once. All nodes sweep at the same moments and by the same time, so that anti-entropy seldom
// meets a difference.
func (w *Sweeper) Run(ctx context.Context, d SweepDeps) {
	w.hints.NoteAll(agenda.Now)
	for failed := false; ; {
		now := w.s.opt.Now()
		select {
		case <-ctx.Done():
			return
		case <-time.After(now.Truncate(sweepEvery).Add(sweepEvery).Sub(now)):
		}
		passed, ok := d.Passed()
		if !ok || w.s.Healthy() != nil || w.s.guard.IsFull(diskguard.NoUpkeep) {
			continue
		}
		err := w.sweep(ctx, passed.Add(-sweepEvery/2).Truncate(sweepEvery), d)
		if err != nil && !failed && ctx.Err() == nil {
			w.s.log.Warn("cannot look for expired values, so they keep their room; check the disk", "op", "sweep", "err", err)
		}
		failed = err != nil
	}
}

// sweep drops what is over at the given time.
func (w *Sweeper) sweep(ctx context.Context, now time.Time, d SweepDeps) (err error) {
	s := w.s
	p := sweepPass{Sweeper: w, deps: d, rules: w.rules(now.UnixMilli())}
	p.rules.Typed = s.guard.IsFull(diskguard.NoClient)
	lookAgain := p.rules.Typed && w.spared.Swap(false)
	if lookAgain {
		w.hints.NoteAll(agenda.Now)
	}
	for i := 0; s.forest.tree(i) != nil && ctx.Err() == nil; i++ {
		t := s.forest.tree(i)
		if lookAgain {
			t.sweeping.NoteAll(agenda.Now)
		}
		if s.groups().check(i) == nil && !s.drops.has(i) {
			err = errors.Join(err, p.scan(ctx, s.newDueScan(i, t, &t.sweeping, p.rules.Now)))
		}
	}
	err = errors.Join(err, p.scan(ctx, &dueScan{
		s: &s.reader, agenda: &w.hints, now: p.rules.Now, prefix: []byte{spaceHint}, pass: func([]byte) []byte { return nil },
		size: agenda.Size{Keys: s.hints.held.Load(), Bytes: hintAgendaBytes},
	}))
	for _, t := range w.reminders.Take(p.rules.Now) {
		if p.add(t); p.full() {
			p.flush(ctx)
		}
	}
	p.flush(ctx)
	return err
}

func (w *Sweeper) rules(now int64) sweep.Rules {
	return sweep.Rules{Now: now, Window: w.s.opt.Limits.Window.Milliseconds()}
}

// hiddenDue is sweep.Rules.HiddenDue for any object.
func (w *Sweeper) hiddenDue(o vclock.Object, after int64) agenda.Due {
	if register.Promise(o.Context) != 0 {
		return agenda.Due(register.NotesEnd(o))
	}
	return w.rules(after).HiddenDue(o)
}

// committed takes note of a record or hint that a shard has written.
func (w *Sweeper) committed(e *entry) {
	if e.hint {
		w.hints.Note(e.key, sweep.HeaderDue(e.header))
	}
	if e.header.Journaled {
		w.reminders.Set(sweep.Task{Key: e.key, Size: e.header.Size}, w.hiddenDue(e.rec.Object, 0))
	}
}

// review takes note of the records in an intact frame, whose reminders may have been lost by a restart, or for lack of memory.
func (w *Sweeper) review(g *segment, offset int64, frame []byte) {
	now := w.s.opt.Now().UnixMilli()
	_ = changes(frame, func(c change) error { // an intact frame has no error
		if c.size == 0 || g.replaced.has(uint32(offset)+uint32(c.payload)) {
			return nil
		}
		h, _, err := record.Decode(c.key, c.value)
		if err != nil {
			return err
		}
		encoded, err := h.Unpack(frame[c.payload:][:c.size])
		if err != nil {
			return err
		}
		o, err := record.DecodeObject(encoded)
		due := w.hiddenDue(o, 0)
		if due.By(now) {
			due = agenda.Now
		}
		w.reminders.Set(sweep.Task{Key: c.key, Size: h.Size}, due)
		return err
	})
}

// sweepPass is one sweep.
type sweepPass struct {
	*Sweeper
	deps  SweepDeps
	rules sweep.Rules
	tasks []sweep.Task
	bytes int // of their objects
}

func (p *sweepPass) add(t sweep.Task) { p.tasks, p.bytes = append(p.tasks, t), p.bytes+t.Size }

func (p *sweepPass) full() bool { return len(p.tasks) >= sweepTasks || p.bytes >= sweepBytes }

func (p *sweepPass) visit(key []byte, e index.Entry) agenda.Due {
	h, _, _ := record.Decode(key, e.Value) // the header of a damaged record is zero, and never due
	if due := sweep.HeaderDue(h); !due.By(p.rules.Now) {
		return due
	}
	p.add(sweep.Task{Key: bytes.Clone(key), Size: h.Size})
	return agenda.Never
}

// scan takes the tasks of one agenda. The last ones may wait for the next flush.
func (p *sweepPass) scan(ctx context.Context, d *dueScan) error {
	for {
		if err := d.run(ctx, p); err != nil || !p.full() {
			return err
		}
		p.flush(ctx)
	}
}

// flush does the tasks at once, so that they share commits.
func (p *sweepPass) flush(ctx context.Context) {
	var wg sync.WaitGroup
	for _, t := range p.tasks {
		wg.Go(func() {
			if !p.do(ctx, t) {
				p.postpone(t)
			}
		})
	}
	wg.Wait()
	p.tasks, p.bytes = p.tasks[:0], 0
}

// do sweeps one record or hint, and reports whether the task is finished.
func (p *sweepPass) do(ctx context.Context, t sweep.Task) bool {
	s := p.s
	o, err := s.newOpAt(t.Key)
	if err != nil {
		return true
	}
	defer s.free(o)
	o.ctx, o.sweep, o.level, o.size = ctx, &p.rules, diskguard.NoDelete, opOverhead
	if err := s.submit(o); err != nil {
		return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrDropping) // healing writes the record again
	}
	left := o.ack.Object
	life, due := record.LifeOf(left.Siblings), p.hiddenDue(left, p.rules.Now)
	expired := !sweep.Empty(life) && life.Over(p.rules.Now)
	switch {
	case register.Promise(left.Context) != 0 && (expired || due.By(p.rules.Now)):
		p.deps.Rewrite(ctx, o.k.Bucket, o.k.Key)
		return false // a later sweep sees whether any node has succeeded
	case expired && !p.rules.Typed && crdt.Typed(left):
		p.spared.Store(true)
	}
	p.reminders.Set(t, due)
	return true
}

// postpone leaves a task to the sweep after the next.
func (p *sweepPass) postpone(t sweep.Task) {
	due := agenda.Due(p.rules.Now + 2*sweepEvery.Milliseconds())
	p.reminders.Set(t, due)
	if t.Key[0] == spaceHint {
		p.hints.Note(t.Key, due)
	} else if tree := p.s.forest.tree(p.s.groups().partition(t.Key)); tree != nil {
		tree.sweeping.Note(t.Key, due)
	}
}

// sweep applies an op's rules to an entry. It leaves a register as it is.
func (b *batch) sweep(o *op, e *entry) {
	if e.old.outlined {
		if o.err = b.completeFor(o, e); o.err != nil {
			return
		}
	}
	if _, o.err = b.writable(e, false); o.err != nil {
		return
	}
	if register.Promise(e.rec.Context) == 0 {
		if next, changed := o.sweep.Apply(e.rec.Object); changed {
			if o.err = b.replace(o, e, vclock.Record{Object: next, Own: e.rec.Own}); o.err != nil {
				return
			}
			b.sh.s.metrics.swept.Inc()
		}
	}
	o.ack.Object = e.rec.Object
}

// remembersUntil returns the Unix milliseconds from which remembers is false.
func (s *writer) remembersUntil(o vclock.Object) (until int64) {
	window := s.opt.Limits.Window.Milliseconds()
	for i := range o.Siblings {
		if sib := &o.Siblings[i]; sib.ID.Client {
			until = max(until, sib.Stamp.Millis()+window, sib.Expiry+window)
		}
	}
	for i := range o.Retired {
		until = max(until, o.Retired[i].At+window)
	}
	return until
}

// reapDue returns from when on a record may be a candidate, given its object. It ignores dates that a fast clock may have made.
func (s *writer) reapDue(h record.Header, o vclock.Object, now int64) agenda.Due {
	due, until := duesOf(h).reap, s.remembersUntil(o)
	if h.Life == (replica.Life{}) || h.Worn && mayPrune(h) && !h.Life.Over(now) ||
		until > max(now, h.Life.Expiry)+2*s.opt.Limits.Window.Milliseconds() {
		return due
	}
	return max(due, agenda.Due(until))
}
