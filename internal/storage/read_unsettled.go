package storage

import (
	"sync"

	"github.com/dunlindb/dunlin/internal/model/register"
)

// unsettled has the index keys of registers whose commit is under way, or has failed. Reads of a register are votes, so they must
// show only durable states and never go back. The index alone promises neither: it may show a failed commit, and it shows a new
// record while the cache still has the old one. So a read of the index votes only if its key is not in this set afterwards.
type unsettled struct {
	mu   sync.Mutex
	keys map[string]struct{}
}

func (u *unsettled) has(key []byte) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, is := u.keys[string(key)]
	return is
}

func (u *unsettled) add(key []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.keys == nil {
		u.keys = make(map[string]struct{})
	}
	u.keys[string(key)] = struct{}{}
}

func (u *unsettled) remove(key []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.keys, string(key))
}

// keep caches a record that was read from the index. A read from the cache always votes, so an unsettled register stays out.
func (s *reader) keep(key []byte, l *loaded, moment uint64) {
	if register.Promise(l.record.Context) == 0 || !s.unsettled.has(key) {
		s.cache.Keep(key, l.cached(), moment)
	}
}
