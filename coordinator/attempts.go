package coordinator

import (
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// history is what a node remembers of a request, beyond what its copy of the key shows. Of several, the highest counts.
// The numbers travel.
type history uint8

const (
	noHistory       history = iota
	begunElsewhere          // another coordinator has begun the request, and may hold the only copy
	alreadyReplaced         // the request was applied and replaced, and the key has forgotten it
)

// recall records that a coordinator begins a request, and returns what this node remembers of the request. Call it after reading the
// key's copy, because notes move from the copy to the memory.
func (c *Coordinator) recall(id vclock.WriteID, coordinator ring.NodeID) history {
	switch {
	case !id.Client:
		return noHistory
	case c.deps.Replaced != nil && c.deps.Replaced(id, c.now().Add(-vclock.RetryWindow).UnixMilli()):
		return alreadyReplaced
	case c.attempts.Add(id, coordinator):
		return begunElsewhere
	}
	return noHistory
}

func (c *Coordinator) allKnowAttempts() bool {
	return c.deps.KnowAttempts != nil && c.deps.KnowAttempts()
}

// forPeer returns the request that a read may name to another node.
func (c *Coordinator) forPeer(id vclock.WriteID) vclock.WriteID {
	if id.Client && c.allKnowAttempts() {
		return id
	}
	return vclock.WriteID{}
}

// Shows reports whether the read has found that a write's request was applied, as vclock.Write.AppliedTo does. If the read named the
// request, the memory of the replicas counts, too.
func (r *GetResult) Shows(w vclock.Write, since int64) (bool, error) {
	known, err := w.AppliedTo(r.Object, since)
	return known || err == nil && r.history == alreadyReplaced && !r.Object.IsZero(), err
}

// dated reports whether the write may take the stamp of its first attempt, in place of a check for that attempt.
func (r *PutRequest) dated() bool { return r.Sloppy && r.Write.LastWriteWins && r.FirstAttempt != 0 }

// mayBeSplit reports whether enough members of this region are away to have acknowledged an attempt among themselves.
func (s *putShell) mayBeSplit() bool {
	e, away := s.op.epochs, 0
	for _, m := range e.Members() {
		if !s.c.peers.Up(e, m.ID) && regionOf(e, m.ID) == regionOf(e, s.c.deps.Self) {
			away++
		}
	}
	return away >= 2
}

// asFirstAttempt returns a last-write-wins retry with the stamp of its first attempt. The retry tops only what its client has seen.
func asFirstAttempt(w vclock.Write, first int64) vclock.Write {
	if w.ContextRead {
		w.Context = vclock.Context{}
	}
	return w.After(vclock.Object{}, first)
}
