package storage

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// collectSegment moves what the index refers to out of a segment, and deletes the segment. If something of it cannot be read, the segment
// stays, and is left alone until the next start.
func (s *garbageCollector) collectSegment(ctx context.Context, g *segment) error {
	m := mover{s: s, g: g, turns: make(chan struct{}, moveAtOnce), failed: make(chan error, 1)}
	whole, err := m.run(func() (bool, error) { return m.frames(ctx) })
	if err == nil && !whole {
		// Records between the damaged bytes are whole, and only the index knows where they are.
		whole, err = m.run(func() (bool, error) { return m.references(ctx) })
	}
	switch {
	case err != nil:
		return err
	case !whole:
		s.log.Error("a segment of the journal is damaged, so its space is not freed; check the disk", "op", "collect", "segment", g.id)
		g.damaged.Store(true)
		return nil
	}
	// What was moved must be as safe as it was here.
	if err := s.journal.syncAll(); err != nil {
		return err
	}
	// What was passed over, because its partition is being dropped, must be so on the disk, too.
	if err := s.Healthy(); err != nil {
		return err
	}
	s.metrics.collected.Add(float64(g.end.Load()))
	return s.journal.remove(g)
}

// mover has the records of a segment written again.
type mover struct {
	s       *garbageCollector
	g       *segment
	now     index.Txn // of after the last commit to the segment
	turns   chan struct{}
	failed  chan error
	damaged atomic.Bool // a record could not be read
	begun   bool        // there was room for all that is to be moved
}

// run calls fn with a new snapshot, and waits for all that fn has queued. It reports whether fn found everything and all could be read.
func (m *mover) run(fn func() (bool, error)) (whole bool, err error) {
	m.damaged.Store(false)
	m.now = m.s.index.Snapshot()
	defer m.now.Discard()
	whole, err = fn()
	for range moveAtOnce {
		m.turns <- struct{}{} // all have ended
	}
	for range moveAtOnce {
		<-m.turns
	}
	select {
	case failed := <-m.failed:
		err = errors.Join(err, failed)
	default:
	}
	return whole && !m.damaged.Load(), err
}

// goOn returns why the collection is to end.
func (m *mover) goOn(ctx context.Context) error {
	if m.s.stopping() {
		return ErrClosed
	}
	return ctx.Err()
}

// frames moves what is in frames that can be read. It reports whether these are all.
func (m *mover) frames(ctx context.Context) (all bool, err error) {
	f := &frames{g: m.g, offset: segmentHeader}
	if _, err := f.open(); err != nil {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return false, err
	}
	for {
		if err := m.goOn(ctx); err != nil {
			return false, err
		}
		frame, err := f.read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return false, err
		}
		start := f.offset - int64(len(frame))
		err = changes(frame, func(c change) error {
			at := record.Location{Segment: m.g.id, Offset: uint32(start) + uint32(c.payload)}
			if c.size == 0 || m.g.replaced.has(at.Offset) {
				return nil
			}
			here, err := m.isAt(c.key, at)
			if here && err == nil {
				err = m.move(c.key, at)
			}
			if errors.Is(err, ErrCorrupt) { // a table of the index is damaged
				m.damaged.Store(true)
				return nil
			}
			return err
		})
		if err != nil {
			return false, err
		}
	}
	end, err := f.atEnd()
	return end && !f.skipped, err
}

// references moves all that the index says to be in the segment.
func (m *mover) references(ctx context.Context) (all bool, err error) {
	for _, space := range []byte{spaceObject, spaceHint} {
		if err := m.referencesOf(ctx, space); errors.Is(err, ErrCorrupt) {
			return false, nil // a table of the index is damaged
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}

func (m *mover) referencesOf(ctx context.Context, space byte) (err error) {
	defer m.s.recoverRead(&err)
	it := m.now.Iterate([]byte{space}, nil)
	defer it.Close()
	var turns turns
	for ; it.Valid(); it.Next() {
		turns.next()
		if err := m.goOn(ctx); err != nil {
			return err
		}
		e, err := it.Entry()
		if err != nil {
			return readError(err)
		}
		if x, refers := extentOf(it.Key(), e.Value); refers && x.Segment == m.g.id {
			if err := m.move(it.Key(), x.Location); err != nil {
				return err
			}
		}
	}
	return nil
}

// move has a record written again if it is at a place.
func (m *mover) move(key []byte, at record.Location) error {
	if !m.begun { // moving only a part would give nothing back, and use up the room that is kept for deletes
		if err := m.s.guard.Fits(diskguard.Nothing, m.g.live.Load()); err != nil {
			return err
		}
		m.begun = true
	}
	for {
		o, err := m.s.newOpAt(key)
		if err != nil {
			return err
		}
		o.move, o.at, o.level, o.size = true, at, diskguard.Nothing, opOverhead // Fits has counted the object
		o.then = func(o *op) {
			m.note(o.err)
			m.s.free(o)
			<-m.turns
		}
		m.turns <- struct{}{}
		if err = m.s.queue(o); err == nil {
			return nil
		}
		<-m.turns
		m.s.free(o)
		if !errors.Is(err, ErrOverloaded) {
			return err
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-m.s.stop:
			return ErrClosed
		}
	}
}

// note takes in how the move of a record ended.
func (m *mover) note(err error) {
	switch {
	case err == nil, errors.Is(err, ErrDropping):
	case errors.Is(err, ErrCorrupt):
		m.damaged.Store(true)
	default:
		select {
		case m.failed <- err:
		default:
		}
	}
}

// isAt reports whether the index had the payload of a record at a place when the collection of the segment began. Since then
// nothing can have come there.
func (m *mover) isAt(key []byte, at record.Location) (here bool, err error) {
	// Memory may lack a commit that is not acknowledged yet. So only a later place there shows that the record has left this one.
	if is, ok := m.s.cache.Locate(key); ok && (is == at || is.Segment > at.Segment) {
		return is == at, nil
	}
	defer m.s.recoverRead(&err)
	e, found, err := m.now.Get(key)
	if err != nil {
		return false, readError(err)
	}
	x, ok := extentOf(key, e.Value) // a damaged record refers to nothing
	return found && ok && x.Location == at, nil
}
