package bulk

import (
	"sync"
	"sync/atomic"
)

// keyFilter is a set of hashes in a fixed amount of memory. It may report a hash that was never added.
type keyFilter []atomic.Uint32

func newKeyFilter() keyFilter { return make(keyFilter, 1<<21) } // 8 MiB

// add adds a hash and reports whether it may have been there before.
func (f keyFilter) add(hash uint64) bool {
	bit := uint32(1) << (hash >> 59)
	return f[(hash>>32)%uint64(len(f))].Or(bit)&bit != 0
}

// recentCount is how many of the latest hashes a recentKeys is sure to have.
const recentCount = 400_000

// recentKeys is a set of hashes in a bounded amount of memory. It forgets the oldest ones.
type recentKeys struct {
	mu           sync.Mutex
	newer, older map[uint64]struct{}
}

func (r *recentKeys) add(hash uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) >= recentCount {
		r.older, r.newer = r.newer, map[uint64]struct{}{}
	}
	r.newer[hash] = struct{}{}
}

func (r *recentKeys) has(hash uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, newer := r.newer[hash]
	_, older := r.older[hash]
	return newer || older
}
