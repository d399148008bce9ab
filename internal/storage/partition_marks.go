package storage

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

const (
	knownMarks = replica.MarkBehind | replica.MarkDamaged | replica.MarkFilling

	markMagic = "DLMK"
	markSize  = 1 + 8 // marks, since
	// marksPerTxn keeps a transaction of marks well below the index's limit.
	marksPerTxn = 4096
)

// markState is what a record of marks says.
type markState struct {
	mark  replica.Mark
	since uint64
}

// markTable is the marks in memory. A partition without a state of its own that is later than all is damaged: after
// a stop that may have lost anything, one record marks all partitions, however many there are.
type markTable struct {
	writer chan struct{} // holds one while somebody changes a mark on the disk

	mu    sync.RWMutex
	parts map[int]markState
	all   uint64 // since when all are damaged; 0: never
	last  uint64 // the highest since
}

func (t *markTable) get(p int) markState {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.getLocked(p)
}

func (t *markTable) getLocked(p int) markState {
	m := t.parts[p]
	if t.all > m.since {
		return markState{m.mark | replica.MarkDamaged, t.all}
	}
	return m
}

// set adds marks; only the holder of writer may.
func (t *markTable) set(p int, m replica.Mark) markState {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last++
	t.parts[p] = markState{t.getLocked(p).mark | m, t.last}
	return t.parts[p]
}

// without is what clearing marks leaves; only the holder of writer may ask.
func (t *markTable) without(p int, m replica.Mark) markState {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return markState{t.getLocked(p).mark &^ m, t.last + 1}
}

func (t *markTable) store(p int, m markState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.parts[p] = m
	t.last = max(t.last, m.since)
}

// latest is the highest since.
func (t *markTable) latest() uint64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.last
}

// with returns the partitions that have a mark of m.
func (t *markTable) with(m replica.Mark) (out []int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for p, state := range t.parts {
		if state.mark&m != 0 {
			out = append(out, p)
		}
	}
	return out
}

func (t *markTable) storeAll(since uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = since
	t.last = max(t.last, since)
}

func encodeMark(key []byte, m markState) []byte {
	return seal(markMagic, string(key), binary.BigEndian.AppendUint64([]byte{byte(m.mark)}, m.since))
}

func decodeMark(key, b []byte) (markState, error) {
	data, err := unseal(markMagic, string(key), b)
	if err != nil {
		return markState{}, record.Corrupt("mark: %v", err)
	}
	if len(data) != markSize || replica.Mark(data[0])&^knownMarks != 0 {
		return markState{}, record.Corrupt("mark of %d bytes: %x", len(data), data)
	}
	return markState{replica.Mark(data[0]), binary.BigEndian.Uint64(data[1:])}, nil
}

// Marks returns what is wrong with the copy of a partition, and a number that grows with each new marking, also over
// restarts. It does not touch the disk.
func (s *partitionState) Marks(p int) (m replica.Mark, since uint64) {
	state := s.marks.get(p)
	return state.mark, state.since
}

// Unmarked reports whether certainly no partition has a mark. It is cheaper than Marks for each partition. Once a start has marked
// all partitions at once, it stays false.
func (s *partitionState) Unmarked() bool {
	s.marks.mu.RLock()
	defer s.marks.mu.RUnlock()
	for _, state := range s.marks.parts {
		if state.mark != 0 {
			return false
		}
	}
	return s.marks.all == 0
}

// MarksOf is Marks for the partition of a key.
func (s *partitionState) MarksOf(k replica.Key) (m replica.Mark, since uint64) {
	return s.Marks(s.partition(s.at(k)))
}

// SetMark durably adds marks to partitions. They count at once, whatever the error. Errors are as with PutMeta, and
// the context's.
func (s *partitionState) SetMark(ctx context.Context, ps []int, m replica.Mark) error {
	for _, p := range ps {
		if err := s.groups().check(p); err != nil {
			return err
		}
	}
	if m == 0 || m&^knownMarks != 0 {
		return fmt.Errorf("%w: mark %#x", ErrKey, m)
	}
	return s.markWriter(ctx, func() error {
		states := make([]markState, len(ps))
		for i, p := range ps {
			states[i] = s.marks.set(p, m)
		}
		for len(ps) > 0 {
			n := min(len(ps), marksPerTxn)
			err := s.change(ctx, func(txn *update) error {
				for i, p := range ps[:n] {
					key := s.groups().number(spaceMark, p)
					if err := txn.Set(key, encodeMark(key, states[i])); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
			ps, states = ps[n:], states[n:]
		}
		return nil
	})
}

// ClearMark durably takes marks off a partition, unless it was marked again since: then it does nothing. Errors are as
// with SetMark; after one, the marks count until the store is opened anew.
func (s *partitionState) ClearMark(ctx context.Context, p int, m replica.Mark, since uint64) error {
	if err := s.groups().check(p); err != nil {
		return err
	}
	return s.markWriter(ctx, func() error {
		if cur := s.marks.get(p); cur.since != since || cur.mark&m == 0 {
			return nil
		}
		next := s.marks.without(p, m)
		key := s.groups().number(spaceMark, p)
		if err := s.change(ctx, func(txn *update) error { return txn.Set(key, encodeMark(key, next)) }); err != nil {
			return err
		}
		s.marks.store(p, next)
		return nil
	})
}

func (s *partitionState) markWriter(ctx context.Context, fn func() error) error {
	select {
	case s.marks.writer <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.marks.writer }()
	return fn()
}

// loadMarks reads the marks when the store opens. One that cannot be read is taken for the worst.
func (s *partitionState) loadMarks() error {
	s.marks.parts, s.marks.writer = make(map[int]markState), make(chan struct{}, 1)
	var unread []int
	err := s.each(spaceMark, func(key, v []byte) error {
		m, err := decodeMark(key, v)
		p, of := s.groups().readNumber(key[1:])
		switch {
		case !of && len(key) > 1:
			return nil // of a bucket that did not come to have partitions of its own
		case err != nil && of:
			unread = append(unread, p)
		case err != nil:
			s.lost = true
		case of:
			s.marks.store(p, m)
		default:
			s.marks.storeAll(m.since)
		}
		if err != nil {
			s.log.Error("the stored state of a partition cannot be read, so the partition is repaired from its peers; check the disk",
				"op", "open", "err", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, p := range unread {
		s.marks.set(p, replica.MarkBehind|replica.MarkDamaged) // no reader takes a copy that is damaged for better than one being filled
	}
	if !s.lost {
		return nil
	}
	s.log.Warn("the last run may have lost acknowledged writes, so all partitions count as damaged until repaired; "+
		"keep the other members running", "op", "open")
	s.marks.storeAll(s.marks.last + 1)
	key := []byte{spaceMark}
	return s.update(func(txn *update) error {
		return txn.Set(key, encodeMark(key, markState{replica.MarkDamaged, s.marks.all}))
	})
}
