package epochs

import (
	"cmp"
	"fmt"

	"github.com/dunlindb/dunlin/ring"
)

// Newcomer is a live node that may replace a member.
type Newcomer struct {
	ID         ring.NodeID
	Region     string
	Zone       string
	Weight     int
	Partitions int  // its setting; 0: not known yet
	WasMember  bool // its directory holds a layout
}

// NoNewcomer is the refusal of a replacement whose new node is missing.
type NoNewcomer struct{ Name string }

// Error says what to do.
func (e NoNewcomer) Error() string {
	return fmt.Sprintf("no new node is called %.64q: start one under this name with an empty directory first, or remove the member", e.Name)
}

// replace gives a lost member's place to the node called with, or else to the newcomer with the member's name. A change that is under way
// may be waiting for the lost member. In that case replace only removes the member. The removal lets the new node's join end, or begin.
func (p Planner) replace(old ring.Member, with string, live []ring.Layout) (ring.Layout, error) {
	newest := live[len(live)-1]
	if p.Alive(old.ID) {
		return ring.Layout{}, Refuse("%s answers, so there is nothing to replace", old.Name)
	}
	m, err := p.heir(old, cmp.Or(with, old.Name), live)
	if err != nil {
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

// SuggestHeir returns the one of names that can replace old, or "". It prefers a node of old's zone.
func (p Planner) SuggestHeir(old ring.Member, names []string, live []ring.Layout) (best string) {
	for _, name := range names {
		switch m, err := p.heir(old, name, live); {
		case err != nil:
		case m.Zone == old.Zone:
			return name
		case best == "":
			best = name
		}
	}
	return best
}

// heir returns the node of the given name as a member, or the reason why that node cannot replace old.
func (p Planner) heir(old ring.Member, name string, live []ring.Layout) (ring.Member, error) {
	newest := live[len(live)-1]
	if m, _ := Find(live, name); m.Name == name && name != old.Name && !newest.IsRemoved(m.ID) {
		return m, p.checkAdmitted(old, m, live)
	}
	n, err := p.Newcomer(name)
	switch {
	case err != nil:
		return ring.Member{}, Refuse("%w", err)
	case n == nil:
		return ring.Member{}, Refuse("%w", NoNewcomer{name})
	case n.Partitions != 0 && n.Partitions != newest.Partitions:
		return ring.Member{}, Refuse("the new %q is set to %d partitions, the cluster has %d: start it with --partitions %[3]d",
			name, n.Partitions, newest.Partitions)
	}
	m := ring.Member{ID: n.ID, Name: name, Zone: n.Zone, Weight: n.Weight, Region: n.Region}
	switch err := SameRegion(old, m); {
	case err != nil:
		return m, err
	case name == old.Name:
		m.Zone = cmp.Or(m.Zone, old.Zone)
		return m, nil
	case n.WasMember || newest.IsRemoved(n.ID):
		return m, Refuse("%s has been a member before: stop it, move its directory aside, and start it again", name)
	case m.Zone == "" && old.Zone != "":
		return m, Refuse("%s is in zone %s, and %s names no zone: start it with --zone %[2]s, or with the zone that it is in",
			old.Name, old.Zone, name)
	}
	return m, p.MayAdmit(newest, m)
}

// checkAdmitted returns nil if the member m is still joining, and so makes up for the removal of old.
func (p Planner) checkAdmitted(old, m ring.Member, live []ring.Layout) error {
	oldest, newest := live[0], live[len(live)-1]
	_, was := oldest.Member(m.ID)
	switch _, stays := newest.Member(m.ID); {
	case !stays:
		return Refuse("%s is leaving the cluster: name a new node", m.Name)
	case was:
		return Refuse("%s is a member already: name a new node, or run `dunlin remove %s` to go on with one member less", m.Name, old.Name)
	case !p.Alive(m.ID):
		return Refuse("%s does not answer either: start it, or name another new node", m.Name)
	case m.RegionName() != old.RegionName():
		return Refuse("%s is in region %s, and %s joins region %s: name a new node of %[2]s", old.Name, old.RegionName(), m.Name, m.RegionName())
	case len(newest.MembersIn(m.RegionName())) <= len(oldest.MembersIn(m.RegionName())):
		return Refuse("%s takes the place of another lost member already: name another new node, or run `dunlin remove %s`", m.Name, old.Name)
	}
	return nil
}
