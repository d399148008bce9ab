package storage

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// partitionState is the layer that keeps the state of all partitions in memory. Each table synchronizes itself.
type partitionState struct {
	engine

	numbered numbered      // the buckets that have partitions of their own
	buckets  bucketSet     // the buckets in which the store has, or had, keys
	marks    markTable     // why a partition may lack writes
	rounds   roundTable    // the reap round of each partition
	removing removingTable // the keys that a reap round is removing
	drops    dropTable     // the partitions that are being dropped
	deleted  deletions     // when hints and dropped records were last deleted
	hints    hintTable     // counts the hints of each target
	forest   *forest       // the Merkle sums and the contents of each partition
}

// loadTables reads the tables that the store keeps in memory from the index.
func (s *partitionState) loadTables() error {
	for _, table := range []struct {
		what string
		load func() error
	}{
		{"read the buckets", s.loadBuckets},
		{"read the reap rounds", s.loadRounds},
		{"count the hints", s.loadHints},
		{"read the keys under removal", s.loadRemoving},
		{"read what is being dropped", s.loadDrops},
	} {
		if err := table.load(); err != nil {
			return fmt.Errorf("%s: %w", table.what, err)
		}
	}
	return nil
}

// bucketSet is the names of the buckets that hold, or held, records.
type bucketSet struct {
	mu    sync.RWMutex
	names map[string]struct{}
}

var bucketValue = []byte{1}

func bucketKey(name string) []byte { return append([]byte{spaceBucket}, name...) }

func (b *bucketSet) has(name string) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	_, ok := b.names[name]
	return ok
}

func (b *bucketSet) add(names []string) {
	if len(names) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range names {
		b.names[name] = struct{}{}
	}
}

// Buckets returns, sorted, the names of the buckets that a record was ever stored in.
func (s *partitionState) Buckets() []string {
	s.buckets.mu.RLock()
	defer s.buckets.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.buckets.names))
}

func (s *partitionState) loadBuckets() error {
	s.buckets.names = make(map[string]struct{})
	return s.each(spaceBucket, func(key, _ []byte) error {
		s.buckets.names[string(key[1:])] = struct{}{}
		return nil
	})
}
