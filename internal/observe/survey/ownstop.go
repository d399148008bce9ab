package survey

import "maps"

// AnnounceEnd makes all later reports say that this node was told to stop, and serves only until the others can spare it.
func (s *Surveyor) AnnounceEnd() { s.ending.Store(true) }

// AnnounceStop makes all later reports say that this node stops. The node may answer its peers for some seconds more.
func (s *Surveyor) AnnounceStop() { s.stopping.Store(true) }

// ClaimStop is MayStop for this node itself. r is a new result of TakeWithLinks. After a yes, the node must stop.
//
// Before a yes, the node announces its stop, and asks the members again. Of two nodes that claim at once, at least one
// therefore hears of the other. Both may get a no.
func (s *Surveyor) ClaimStop(r Result) Verdict {
	if v := ownStop(r); !v.Yes {
		return v
	}
	s.stopping.Store(true)
	v := ownStop(s.TakeWithLinks())
	s.stopping.Store(v.Yes)
	return v
}

// ownStop leaves out the node's own announcement, which alone would make a yes.
func ownStop(r Result) Verdict {
	if self, member := r.Members[r.Self]; member {
		self.Stopping = false
		r.Members = maps.Clone(r.Members)
		r.Members[r.Self] = self
	}
	return MayStop(r, r.Self, "this node")
}

// OthersStay reports whether another member has answered that was not told to stop.
func (r Result) OthersStay() bool {
	for id, m := range r.Members {
		if id != r.Self && !m.has(Silent) && !m.Ending && !m.Stopping {
			return true
		}
	}
	return false
}
