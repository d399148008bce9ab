package storage

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

var droppingValue = []byte{1}

// dropTable is the partitions that are being dropped.
type dropTable struct {
	busy  chan struct{} // holds one while somebody drops
	begun chan struct{} // holds one when there is something to finish in the background
	count atomic.Int64

	mu    sync.RWMutex
	parts map[int]bool // true: the disk says so too

	resumed bool // there were some when the store was opened
}

func (t *dropTable) has(p int) bool {
	if t.count.Load() == 0 {
		return false
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, ok := t.parts[p]
	return ok
}

func (t *dropTable) list() []int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Sorted(maps.Keys(t.parts))
}

func (t *dropTable) noted(p int) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.parts[p]
}

func (t *dropTable) set(noted bool, ps ...int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range ps {
		t.parts[p] = noted
	}
	t.count.Store(int64(len(t.parts)))
}

func (t *dropTable) remove(p int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.parts, p)
	t.count.Store(int64(len(t.parts)))
}

func dropping(p int) error { return fmt.Errorf("%w: partition %d", ErrDropping, p) }

// loadDrops reads what was being dropped when the last run ended.
func (s *partitionState) loadDrops() error {
	s.drops.busy, s.drops.begun, s.drops.parts = make(chan struct{}, 1), make(chan struct{}, 1), make(map[int]bool)
	err := s.each(spaceDropping, func(key, _ []byte) error {
		if p, ok := s.groups().readNumber(key[1:]); ok {
			s.drops.set(true, p)
		}
		return nil
	})
	s.drops.resumed = len(s.drops.parts) > 0
	return err
}
