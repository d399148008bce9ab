package epochs

import (
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

const (
	// MaxLive bounds how many epochs may be live at once: a change, its cancellation, and the removals of members that it
	// would wait for.
	MaxLive = 16
	// MaxKnown bounds the epochs of a State that is read from the disk or from a peer. A node may know more than MaxLive for a
	// while, because it has not heard that older ones ended.
	MaxKnown = 2 * MaxLive
)

// State is what a node knows of the live epochs. The zero State has no layout; most methods need at least one.
type State struct {
	Layouts []ring.Layout // oldest first
	Settled uint64        // the newest epoch that all members have acknowledged
	Table   Table
}

// First returns the State of a new cluster. No epoch came before, so every member has taken all steps.
func First(l ring.Layout) State {
	s := State{Layouts: []ring.Layout{l}, Settled: l.Epoch, Table: Table{}}
	for _, m := range l.Members {
		s.Table[m.ID] = Progress{l.Epoch, l.Epoch, l.Epoch}
	}
	return s
}

// Newest returns the layout of the newest live epoch.
func (s State) Newest() *ring.Layout { return &s.Layouts[len(s.Layouts)-1] }

// Clone returns a State whose list of layouts and table may be changed. The layouts themselves are shared.
func (s State) Clone() State { return State{slices.Clone(s.Layouts), s.Settled, s.Table.Clone()} }

// Equal compares two States with the same newest layout. It only counts the older layouts, which can end but not change.
func (s State) Equal(o State) bool {
	return s.Settled == o.Settled && len(s.Layouts) == len(o.Layouts) && maps.Equal(s.Table, o.Table)
}

// Member reports whether id is a member of a live layout.
func (s State) Member(id ring.NodeID) bool {
	return slices.ContainsFunc(s.Layouts, func(l ring.Layout) bool { _, ok := l.Member(id); return ok })
}

// WaitedFor lists the members of all live layouts, except removed ones. Each step of a change needs all of them.
func (s State) WaitedFor() []ring.NodeID {
	removed := s.Newest().Removed
	var out []ring.NodeID
	for _, l := range s.Layouts {
		for _, m := range l.Members {
			if !slices.Contains(out, m.ID) && !slices.Contains(removed, m.ID) {
				out = append(out, m.ID)
			}
		}
	}
	return out
}

// Reading returns the epoch that reads use: the newest live one for which any member has reported SyncAck, or else the oldest.
// The primaries of either hold everything. One member's report must suffice, because the others may already write to the
// newer epoch alone, and do not wait for a new member.
func (s State) Reading() uint64 {
	for _, l := range slices.Backward(s.Layouts) {
		for _, p := range s.Table {
			if p.SyncAck == l.Epoch {
				return l.Epoch
			}
		}
	}
	return s.Layouts[0].Epoch
}

// upTo returns the newest live epoch that is at most the given one, or 0.
func (s State) upTo(epoch uint64) uint64 {
	for _, l := range slices.Backward(s.Layouts) {
		if l.Epoch <= epoch {
			return l.Epoch
		}
	}
	return 0
}

// End removes the epochs before base.
func (s *State) End(base uint64) {
	s.Layouts = slices.DeleteFunc(s.Layouts, func(l ring.Layout) bool { return l.Epoch < base })
}

// Prune removes the progress of nodes that are members of no live layout. It keeps that of self, which others may still wait for.
func (s State) Prune(self ring.NodeID) {
	maps.DeleteFunc(s.Table, func(id ring.NodeID, _ Progress) bool { return id != self && !s.Member(id) })
}

// MayAdopt reports whether the node self may go from s to a peer's State. Either both are of one lineage and agree on the
// epochs that they share, or the peer's is a forced removal that keeps self.
func (s State) MayAdopt(peer State, self ring.NodeID) bool {
	switch peer.Newest().Kinship(*s.Newest()) {
	case ring.Same:
		// An older copy of a directory may have decided other layouts with new nodes.
		return !slices.ContainsFunc(peer.Layouts, func(l ring.Layout) bool {
			return slices.ContainsFunc(s.Layouts, func(known ring.Layout) bool { return known.Epoch == l.Epoch && known.Hash() != l.Hash() })
		})
	case ring.Descendant:
		for _, l := range peer.Layouts { // the removal must come after all epochs that this node knows
			if l.Epoch <= s.Newest().Epoch && l.Kinship(*s.Newest()) == ring.Descendant {
				return false
			}
		}
		return peer.Member(self) && !peer.Newest().IsRemoved(self)
	}
	return false
}

// Adopt returns s with the newer epochs and the progress of a peer's State, which must have a newer epoch than s. Epochs
// before the peer's oldest one have ended.
func (s State) Adopt(peer State, self ring.NodeID) State {
	next := s.Clone()
	next.End(peer.Layouts[0].Epoch)
	for _, l := range peer.Layouts {
		if l.Epoch > s.Newest().Epoch {
			next.Layouts = append(next.Layouts, l)
		}
	}
	next.Settled = max(next.Settled, peer.Settled)
	next.Table.Merge(peer.Table)
	next.Prune(self)
	return next
}

// LeftOut reports whether a peer has ended all epochs of s, although it had to wait for the node self. Then the directory of
// self is an older copy.
func (s State) LeftOut(peer State, self ring.NodeID) bool {
	if peer.Layouts[0].Epoch <= s.Newest().Epoch {
		return false
	}
	_, was := s.Newest().Member(self) // a member hears of its own leave
	_, is := peer.Layouts[0].Member(self)
	return is || was && !peer.Newest().IsRemoved(self)
}
