package epochs

import (
	"cmp"

	"github.com/dunlindb/dunlin/ring"
)

// Newcomer is a node that waits to replace the member whose name it has.
type Newcomer struct {
	ID         ring.NodeID
	Region     string
	Zone       string
	Weight     int
	Partitions int // its setting; 0: not known yet
}

// replace gives a lost member's place to the newcomer with its name. A change that is under way may be waiting for the lost
// member. In that case replace only removes the member, and the newcomer joins when the change has ended.
func (p Planner) replace(old ring.Member, with string, live []ring.Layout) (ring.Layout, error) {
	newest := live[len(live)-1]
	if p.Alive(old.ID) {
		return ring.Layout{}, Refuse("%s answers, so there is nothing to replace", old.Name)
	}
	n, err := p.Newcomer(old.Name)
	switch {
	case err != nil:
		return ring.Layout{}, Refuse("%w", err)
	case n != nil && n.Partitions != 0 && n.Partitions != newest.Partitions:
		return ring.Layout{}, Refuse("the new %q is set to %d partitions, the cluster has %d: start it with --partitions %d", old.Name, n.Partitions, newest.Partitions, newest.Partitions)
	case n == nil:
		return ring.Layout{}, Refuse("no new node is called %q: start one under this name with an empty directory first, or remove the member", old.Name)
	}
	m := ring.Member{ID: n.ID, Name: old.Name, Zone: cmp.Or(n.Zone, old.Zone), Weight: n.Weight, Region: n.Region}
	if err := SameRegion(old, m); err != nil {
		return ring.Layout{}, err
	}
	if len(live) > 1 {
		return without(live, ring.Change{Remove: []ring.NodeID{old.ID}})
	}
	if err := p.MayAdmit(newest, m); err != nil {
		return ring.Layout{}, err
	}
	next, err := newest.Next(ring.Change{Replace: map[ring.NodeID]ring.Member{old.ID: m}, Remove: []ring.NodeID{old.ID}})
	if err != nil {
		return ring.Layout{}, err
	}
	return next, p.KnowRegions(live, next)
}
