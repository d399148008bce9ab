package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// framesDelay is the least time between two writes of the peers' frames to the disk.
const framesDelay = 2 * time.Second

// startTable holds the latest start that this node has accepted of each peer, and the last journal frame that the peer has
// reported. It recognises a peer whose directory is an older copy. Its methods are safe for concurrent use.
type startTable struct {
	state State

	// saving is held over writes to state, and is taken before mu. mu is not, so a stalled disk holds up only a peer's new start.
	saving sync.Mutex

	mu            sync.Mutex
	seen          map[ring.NodeID]uint64 // replaced, never changed
	frames        map[ring.NodeID]uint64
	framesChanged bool
	framesSaved   time.Time
}

// load reads the table with read, which returns nil for a file that does not exist.
func (t *startTable) load(read func(name string) ([]byte, error)) (err error) {
	if t.seen, err = loadByNode(read, keySeen); err != nil {
		return err
	}
	t.frames, err = loadByNode(read, keyFrames)
	return err
}

func loadByNode(read func(name string) ([]byte, error), name string) (map[ring.NodeID]uint64, error) {
	raw, err := read(name)
	if err != nil || raw == nil {
		return map[ring.NodeID]uint64{}, err
	}
	byNode, err := decodeSeen(raw)
	if err != nil {
		return nil, damaged(name, err)
	}
	return byNode, nil
}

// latest returns the latest accepted start of each peer. The caller must not change the map.
func (t *startTable) latest() map[ring.NodeID]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.seen
}

// accept compares a peer's hello with the table, and stores its start if that is new. The error for an older copy wraps
// ErrRolledBack.
func (t *startTable) accept(id ring.NodeID, h *hello) error {
	if held, known := t.latest()[id]; known && held == h.Starts[len(h.Starts)-1] {
		return nil
	}
	t.saving.Lock()
	defer t.saving.Unlock()
	next, err := t.with(id, h)
	if err != nil || next == nil {
		return err
	}
	if err := t.state.Save(keySeen, encodeSeen(next)); err != nil {
		return fmt.Errorf("storing the start id of node %s: %w", id, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seen = next
	return nil
}

// with returns the accepted starts with that of a peer's hello, or nil if they have that start already.
func (t *startTable) with(id ring.NodeID, h *hello) (map[ring.NodeID]uint64, error) {
	latest := h.Starts[len(h.Starts)-1]
	t.mu.Lock()
	defer t.mu.Unlock()
	held, known := t.seen[id]
	forgotten := len(h.Starts) == maxStarts && h.Journal // the list has overflowed, so only the frames decide
	if known && !forgotten && !slices.Contains(h.Starts, held) {
		return nil, fmt.Errorf("%w: node %s has started later than this directory knows; %s", ErrRolledBack, id, copyAdvice)
	}
	if known && held == latest {
		return nil, nil
	}
	if !known { // a frame means nothing without the start that reported it
		delete(t.frames, id)
	}
	if err := t.compareFrames(id, h); err != nil {
		return nil, err
	}
	if !known && len(t.seen) >= maxPeers {
		return nil, fmt.Errorf("start ids of %d nodes are held already; a new one is not accepted", len(t.seen))
	}
	next := maps.Clone(t.seen)
	next[id] = latest
	return next, nil
}

// knowsMore reports whether the table has a start or a frame of a peer that the peer's hello lacks.
func (t *startTable) knowsMore(id ring.NodeID, h *hello) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	held, known := t.seen[id]
	return known && (!slices.Contains(h.Starts, held) || held != h.Starts[len(h.Starts)-1] && t.compareFrames(id, h) != nil)
}

// compareFrames refuses a restarted peer whose journal ended before a frame that it had reported. It checks every start since
// the accepted one: a copy that runs alone adds frames, which must not pass for those that it lacks. mu is held.
func (t *startTable) compareFrames(id ring.NodeID, h *hello) error {
	known, found := t.frames[id], h.Frame
	accepted := slices.Index(h.Starts, t.seen[id])
	for i := 1; i < len(h.AtStarts); i += 2 {
		if slices.Index(h.Starts, h.AtStarts[i-1]) > accepted {
			found = min(found, h.AtStarts[i])
		}
	}
	if !h.Journal || found >= known {
		return nil
	}
	return fmt.Errorf("%w: node %s had frames up to %d of its journal when it was started, but had reported frame %d; %s",
		ErrRolledBack, id, found, known, copyAdvice)
}

// noteFrame records a frame that a peer reports, and returns the last frame that the peer has ever reported.
func (t *startTable) noteFrame(id ring.NodeID, m frameMessage) (last uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seen[id] != m.start {
		return 0, errors.New("of another start than the latest one")
	}
	if m.frame > t.frames[id] {
		t.frames[id], t.framesChanged = m.frame, true
	}
	return t.frames[id], nil
}

// saveFrames stores the frames, at most every framesDelay unless urgent is set. If a crash loses some, the peers that still
// run report them again.
func (t *startTable) saveFrames(urgent bool) error {
	t.saving.Lock()
	defer t.saving.Unlock()
	t.mu.Lock()
	if !t.framesChanged || !urgent && time.Since(t.framesSaved) < framesDelay {
		t.mu.Unlock()
		return nil
	}
	frames := encodeSeen(t.frames)
	t.framesSaved, t.framesChanged = time.Now(), false
	t.mu.Unlock()
	err := t.state.Save(keyFrames, frames)
	if err != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.framesChanged = true
	}
	return err
}
