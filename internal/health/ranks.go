package health

import (
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// sickRank puts a sick disk behind any number of accusations.
const sickRank = 1 << 20

// Standings is what requests need to know of the members, this node included.
type Standings struct {
	// Avoided are the members whose disks requests should go around.
	Avoided []ring.NodeID
	// Ranks orders the members in the same way on all nodes, the lowest rank first. A member that is left out has rank 0.
	Ranks map[ring.NodeID]int
}

// accusations lists the members that this node holds for shaky.
func (m *Monitor) accusations() (ids []ring.NodeID) {
	if e := m.deps.Epochs(); e != nil {
		for _, x := range e.Members() {
			if len(ids) < maxAccused && m.deps.Shaky(x.ID) {
				ids = append(ids, x.ID)
			}
		}
	}
	return ids
}

// standings ranks each member by how many members accuse it. An older program knows no ranks, so all are equal beside one.
func (h *hearing) standings(own []ring.NodeID) Standings {
	s := Standings{Avoided: h.avoided()}
	accused := slices.Concat(h.accused, own)
	if h.older || len(accused)+len(s.Avoided) == 0 {
		return s
	}
	s.Ranks = map[ring.NodeID]int{}
	for _, id := range accused {
		s.Ranks[id]++
	}
	for _, id := range s.Avoided {
		s.Ranks[id] += sickRank
	}
	return s
}
