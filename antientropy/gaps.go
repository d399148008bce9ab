package antientropy

import (
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// comparedFor is how long a comparison vouches for a partition. It spans many exchanges, so that one that fails or takes long changes nothing.
const comparedFor = 5 * time.Minute

// Gaps lists the partitions of which this node is a primary for reads, and whose copy here may lack writes. No partition is listed twice.
type Gaps struct {
	Filling    []int // marked as filling
	Damaged    []int // marked as damaged, or with records that wait to be healed
	Uncompared []int // marked as behind, or not compared with each other primary since both are up and the disk works, or for comparedFor
}

// comparisons records when this node last took over all that a peer held of a partition.
type comparisons struct {
	mu    sync.Mutex
	began map[agreement]time.Time // of the exchange
	ring  *ring.Ring              // the one that began was last adjusted to

	missing   bool      // the disk misses writes
	recovered time.Time // when the disk last stopped missing writes
}

// noteDisk records whether the disk misses writes. Only a comparison that begins after the disk's recovery vouches for a partition.
func (c *comparisons) noteDisk(missing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.missing && !missing {
		c.recovered = time.Now()
	}
	c.missing = missing
}

func (c *comparisons) note(p int, peer ring.NodeID, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.began == nil {
		c.began = make(map[agreement]time.Time)
	}
	if k := (agreement{p, peer}); began.After(c.began[k]) {
		c.began[k] = began
	}
}

// follow adjusts the records to the ring that reads use. A change of members has filled each new primary, so a new pair of primaries counts
// as compared. After a start, no pair does.
func (c *comparisons) follow(r *ring.Ring, self ring.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.ring
	if c.ring = r; old == nil || old.Epoch() == r.Epoch() {
		return
	}
	now, next := time.Now(), make(map[agreement]time.Time)
	for _, p := range r.Owned(self) {
		for _, id := range r.Primaries(p) {
			k := agreement{p, id}
			if next[k] = now; p < old.Partitions() && old.IsPrimary(p, self) && old.IsPrimary(p, id) {
				next[k] = c.began[k]
			}
		}
	}
	c.began = next
}

func (c *comparisons) since(p int, peer ring.NodeID, t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := c.began[agreement{p, peer}]
	return !c.missing && !began.Before(c.recovered) && !began.Before(t)
}

// Gaps returns what this node's copies may lack. It does not touch the disk.
func (s *Syncer) Gaps() (gaps Gaps) {
	e := s.deps.View.Epochs()
	if e == nil {
		return gaps
	}
	s.compared.follow(e.Reading(), s.deps.Self)
	oldest := time.Now().Add(-comparedFor)
	needed := make(map[ring.NodeID]time.Time) // by peer: a comparison that began earlier does not count
	s.mu.Lock()
	for id, st := range s.peers {
		needed[id] = st.since
	}
	s.mu.Unlock()
	healing := s.healing(e)
	for _, p := range e.Reading().Owned(s.deps.Self) {
		uncompared := func(id ring.NodeID) bool {
			return !s.compared.since(p, id, oldest) || !s.compared.since(p, id, needed[id])
		}
		switch mark, _ := s.deps.Local.Marks(p); {
		case mark&replica.MarkFilling != 0:
			gaps.Filling = append(gaps.Filling, p)
		case mark&replica.MarkDamaged != 0 || healing[p]:
			gaps.Damaged = append(gaps.Damaged, p)
		case mark != 0 || slices.ContainsFunc(s.others(e, p), uncompared):
			gaps.Uncompared = append(gaps.Uncompared, p)
		}
	}
	return gaps
}

// ComparedSince reports whether this node has taken over all that the other live primaries of its partitions held at time t, or later.
// It does not touch the disk.
func (s *Syncer) ComparedSince(t time.Time) bool {
	e := s.deps.View.Epochs()
	if e == nil {
		return false
	}
	if oldest := time.Now().Add(-comparedFor); t.Before(oldest) {
		t = oldest
	}
	for _, p := range e.Reading().Owned(s.deps.Self) {
		for _, id := range s.others(e, p) {
			if !s.compared.since(p, id, t) && s.deps.View.Alive(id) {
				return false
			}
		}
	}
	return true
}
