package antientropy

import (
	"math"
	"sync"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// agreements knows, for each partition and peer, the latest moment of which the peer holds all that this node held. It is that of an
// exchange in which their roots were the same. A peer keeps what it held, or replaces it, as long as it is a primary: so this is
// forgotten with the epoch, and nothing is noted while members change.
type agreements struct {
	mu      sync.RWMutex
	epoch   uint64
	moments map[agreement]uint64
}

type agreement struct {
	partition int
	peer      ring.NodeID
}

// note takes in that the roots of some partitions were the same, in the one live epoch.
func (a *agreements) note(epoch uint64, peer ring.NodeID, partitions []int, moment uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if epoch > a.epoch {
		a.epoch, a.moments = epoch, make(map[agreement]uint64)
	}
	for _, p := range partitions {
		if epoch == a.epoch {
			a.moments[agreement{p, peer}] = moment
		}
	}
}

// Everywhere reports whether every other primary of a key holds this node's copy, which has the digest, or has replaced it. It says no
// where it does not know: of what was written since the latest exchanges, after a start, and while members change.
func (s *Syncer) Everywhere(k replica.Key, d vclock.Digest) bool {
	e := s.deps.View.Epochs()
	if e == nil || e.Changing() {
		return false
	}
	p := e.Partition(k.Bucket, k.Key)
	moment, ok := s.agreed.with(e.Newest(), p, s.deps.Self)
	return ok && s.deps.Local.HeldSince(moment, k, d)
}

// with returns the latest moment of which all primaries of a partition hold what this node, one of them, held.
func (a *agreements) with(r *ring.Ring, p int, self ring.NodeID) (moment uint64, ok bool) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	moment = math.MaxUint64
	for _, id := range r.Primaries(p) {
		if id == self {
			continue
		}
		at, agreed := a.moments[agreement{p, id}]
		if !agreed || a.epoch != r.Epoch() {
			return 0, false
		}
		moment = min(moment, at)
	}
	return moment, true
}

// agree notes with which partitions the peer agrees, by its answer to their roots.
func (x *exchange) agree(asked []int, flags []byte) {
	if x.e.Changing() || x.s.numberedAs(x.e) != nil {
		return
	}
	var same []int
	for i, p := range asked {
		if flags[i] == 0 {
			same = append(same, p)
		}
	}
	x.s.agreed.note(x.epoch(), x.peer, same, x.moment)
}
