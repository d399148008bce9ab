package storage

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/ring"
)

// ErrPowerCut is what everything that would change a MemoryDisk gets after PowerCut, from who had it open.
var ErrPowerCut = errors.New("the power was cut")

// MemoryDisk is a data directory in memory that outlives the stores that are opened in it, for tests and simulations. The index is
// the real one, but never compacts. A power cut loses what was committed and not synced: with Fsync what was being committed, with OS all
// since the last Sync. All methods are safe for concurrent use.
type MemoryDisk struct {
	node    ring.NodeID
	cluster string

	mu      sync.RWMutex
	opened  int // how often; who opened it earlier can change nothing any more
	marker  marker
	state   map[string][]byte
	index   *index.Index
	journal *journal // keeps all it ever had: what the index is set back to refers to it
	synced  []kept   // what the index held at the last sync, when dirty
	dirty   bool     // the index holds more than what is synced
	frame   uint64   // number of the last frame that is synced, when dirty
	retired []*index.Index
}

// kept is a key and its value.
type kept struct{ key, value []byte }

// NewMemoryDisk returns an empty disk for a node.
func NewMemoryDisk(node ring.NodeID, cluster string) *MemoryDisk {
	j := newJournal(0) // nobody reads its frames
	_ = j.begin(1)     // which does not fail in memory
	return &MemoryDisk{node: node, cluster: cluster, marker: marker{Node: node, Cluster: cluster}, state: map[string][]byte{}, journal: j}
}

// memorySpace is the default Options.Statfs of a MemoryDisk, which never gets full.
func memorySpace(string) (free, total uint64, err error) { return 1 << 40, 1 << 40, nil }

// Node is the id of the node whose disk it is.
func (m *MemoryDisk) Node() ring.NodeID { return m.node }

// Open returns the disk as a directory, with the identity that its last use left, as OpenDir would. Whoever opened it
// before can change nothing any more.
func (m *MemoryDisk) Open() *Dir {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.opened++
	return &Dir{disk: m, turn: m.opened, marker: m.marker, ident: m.marker.identity()}
}

// PowerCut loses what is not synced. The Dir and the Store that are open get ErrPowerCut from now on for whatever they
// write; the Store can still read, and is to be closed.
func (m *MemoryDisk) PowerCut() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.opened++
	if !m.dirty {
		return nil
	}
	next, err := index.OpenIdle(slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	m.retired = append(m.retired, m.index)
	m.index = next
	all := next.Bulk()
	defer all.Discard()
	for _, x := range m.synced {
		if err := all.Set(x.key, x.value); err != nil {
			return err
		}
	}
	if err := all.Commit(); err != nil {
		return err
	}
	m.clean()
	return nil
}

// Sync makes all that was written durable, as an operating system does now and then.
func (m *MemoryDisk) Sync() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clean()
}

// clean notes that all is synced. The lock is held.
func (m *MemoryDisk) clean() { m.synced, m.dirty = nil, false }

// syncedFrame is the number of the last frame that is synced.
func (m *MemoryDisk) syncedFrame() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.dirty {
		return m.frame
	}
	return m.journal.next - 1
}

// remember notes what is there before something is written that is not synced. The lock is held.
func (m *MemoryDisk) remember() error {
	m.dirty, m.frame = true, m.journal.next-1
	txn := m.index.Snapshot()
	defer txn.Discard()
	return txn.Each(nil, func(key, value []byte) error {
		m.synced = append(m.synced, kept{bytes.Clone(key), bytes.Clone(value)})
		return nil
	})
}

// Close frees what the disk holds. No Store may be open in it.
func (m *MemoryDisk) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.index != nil {
		m.retired = append(m.retired, m.index)
	}
	var err error
	for _, x := range m.retired {
		err = errors.Join(err, x.Close(closeLimit))
	}
	m.index, m.retired = nil, nil
	return err
}

// open returns the index, for the Dir of a turn.
func (m *MemoryDisk) open(turn int, log *slog.Logger) (x *index.Index, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if turn != m.opened {
		return nil, ErrPowerCut
	}
	if m.index == nil {
		m.index, err = index.OpenIdle(log)
	}
	return m.index, err
}

// commit commits something for the Dir of a turn; sync says whether it is synced with that.
func (m *MemoryDisk) commit(turn int, commit func() error, sync bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if turn != m.opened {
		return ErrPowerCut
	}
	switch {
	case sync:
		m.clean() // one log: what was written before is synced with it
	case !m.dirty:
		if err := m.remember(); err != nil {
			return fmt.Errorf("remember what is synced: %w", err)
		}
	}
	return commit()
}

// change changes the small files, for the Dir of a turn.
func (m *MemoryDisk) change(turn int, f func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if turn != m.opened {
		return ErrPowerCut
	}
	f()
	return nil
}
