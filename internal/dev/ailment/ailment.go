// Package ailment gives a real node a stalled disk or a wrong clock, for the laboratory and for torture. Neither needs root.
//
// It knows no node: a Machine has the functions that a node's clock and commits go through. It owns no goroutine.
package ailment

import (
	"sync"
	"sync/atomic"
	"time"
)

// State is what ails a machine. The zero value is a sound machine.
type State struct {
	Stalled bool          `json:"stalled,omitempty"` // writes to the disk do not end
	Clock   time.Duration `json:"clock,omitempty"`   // by how much the clock is ahead
}

// Machine has a State. The zero value is sound. It is safe for concurrent use.
type Machine struct {
	clock atomic.Int64

	mu      sync.Mutex
	resumed chan struct{} // closed when the stall ends; nil: the disk works
	ended   bool
}

// Set changes the state.
func (m *Machine) Set(s State) {
	m.clock.Store(int64(s.Clock))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stall(s.Stalled && !m.ended)
}

// EndStalls lets the disk work for good, so that the node can stop.
func (m *Machine) EndStalls() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended = true
	m.stall(false)
}

func (m *Machine) stall(stalled bool) {
	switch {
	case stalled && m.resumed == nil:
		m.resumed = make(chan struct{})
	case !stalled && m.resumed != nil:
		close(m.resumed)
		m.resumed = nil
	}
}

// Now is the machine's wall clock. Like a real step of the clock, the offset moves no monotonic reading.
func (m *Machine) Now() time.Time {
	if by := time.Duration(m.clock.Load()); by != 0 {
		return time.Now().Round(0).Add(by)
	}
	return time.Now()
}

// Write calls write once the disk works.
func (m *Machine) Write(write func() error) error {
	m.mu.Lock()
	resumed := m.resumed
	m.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	return write()
}
