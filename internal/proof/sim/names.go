package sim

import (
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/storage"
)

// opened notes the store of a node that starts, and checks what the last run has left.
func (m *member) opened(s *storage.Store) {
	m.set(func() { m.store = s })
	m.checkNames()
}

// checkNames checks that every record has its name, if the store counts its names as complete. It runs when a node starts and ends, so
// it sees the effect of each crash, drop and rebuild. A listing would hide a missing name as long as another replica has the key.
func (m *member) checkNames() {
	var s *storage.Store
	if m.set(func() { s = m.store }); s == nil {
		return
	}
	if err := s.CheckNames(); errors.Is(err, storage.ErrNameMissing) {
		m.w.breach(fmt.Errorf("%s: %w", m.name, err))
	}
}
