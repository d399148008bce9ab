package giveup

import (
	"cmp"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// plan returns the first change without a cost. If all have one, plan returns the objection to the best spare, or else to the removal.
func (c facts) plan() (next ring.Layout, spare string, objection *Hold) {
	removal, cost := c.remove()
	if cost == nil && c.Epochs.Changing() { // a spare could only join afterwards, like any node
		return removal, "", nil
	}
	for _, m := range c.spares() {
		next, h := c.replace(m)
		if h == nil {
			return next, m.Name, nil
		}
		objection = cmp.Or(objection, hold(h.Guard, "with the spare %s, %s. Mend that, or start another empty node", m.Name, h.Reason))
	}
	if cost == nil {
		return removal, "", nil
	}
	return ring.Layout{}, "", cmp.Or(objection, hold(cost.Guard, "without a spare, %s. Start an empty node%s", cost.Reason, place(c.lost)))
}

func place(m ring.Member) (text string) {
	if m.Zone != "" {
		text = " in zone " + m.Zone
	}
	if m.RegionName() != ring.DefaultRegion {
		text += " in region " + m.Region
	}
	return text
}

// spares lists the waiting nodes: the lost member's namesake, then those of its zone, then the others.
func (c facts) spares() (spares []ring.Member) {
	for id, w := range c.Waiting {
		m := ring.Member{ID: id, Name: w.Name}
		if h := w.Healing; h != nil {
			m.Region, m.Zone, m.Weight = h.Region, h.Zone, h.Weight
		}
		if m.Name == c.lost.Name {
			m.Zone = cmp.Or(m.Zone, c.lost.Zone)
		}
		if !w.Stopping {
			spares = append(spares, m)
		}
	}
	rank := func(m ring.Member) int {
		return slices.Index([]bool{m.Name == c.lost.Name, place(m) == place(c.lost), true}, true)
	}
	slices.SortFunc(spares, func(a, b ring.Member) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name), a.ID.Compare(b.ID))
	})
	return spares
}

func (c facts) removal() ring.Change { return ring.Change{Remove: []ring.NodeID{c.lost.ID}} }

func (c facts) remove() (ring.Layout, *Hold) {
	then, err := apply(c.Epochs.Newest(), c.removal())
	if err != nil {
		return ring.Layout{}, hold(Replicas, "%v", err)
	}
	return then.Layout(), c.cost(then)
}

// replace gives the lost member's partitions to a spare. A change that is under way admits only the removal, and the spare joins next.
func (c facts) replace(spare ring.Member) (ring.Layout, *Hold) {
	if h := c.unfit(spare); h != nil {
		return ring.Layout{}, h
	}
	change := c.removal()
	if !c.Epochs.Changing() {
		change.Replace = map[ring.NodeID]ring.Member{c.lost.ID: spare}
	}
	next, err := apply(c.Epochs.Newest(), change)
	final := next
	if err == nil && c.Epochs.Changing() {
		final, err = apply(next, ring.Change{Join: []ring.Member{spare}})
	}
	if err != nil {
		return ring.Layout{}, hold(Spare, "%v", err)
	}
	return next.Layout(), cmp.Or(c.cost(final), c.room(next))
}

func apply(r *ring.Ring, change ring.Change) (*ring.Ring, error) {
	next, err := r.Layout().Next(change)
	if err != nil {
		return nil, err
	}
	return ring.New(next, next.N)
}

func (c facts) unfit(spare ring.Member) *Hold {
	switch w := c.Waiting[spare.ID]; {
	case w.Healing == nil: // its probe would not wait for the fill
		return hold(Spare, "a member would lack --heal-after")
	case w.Healing.BadDisk:
		return hold(Spare, "a member would have a disk that is sick or full")
	case spare.RegionName() != c.lost.RegionName():
		return hold(Spare, "region %s would get no new member", c.lost.RegionName())
	case w.Healing.Partitions != c.Epochs.Q():
		return hold(Spare, "a member would lack --partitions %d", c.Epochs.Q())
	case w.NoFsync && c.Epochs.Newest().HasStrong():
		return hold(Spare, "a member would lack --durability fsync, which strong buckets need")
	}
	return nil
}

// cost objects if the ring then is worse than the present one.
func (c facts) cost(then *ring.Ring) *Hold {
	// During a change, then may be as good as either end of that change.
	shrinks := func(measure func(*ring.Ring) int) bool {
		return measure(then) < min(measure(c.Epochs.Base()), measure(c.Epochs.Newest()))
	}
	region := c.lost.RegionName()
	if shrinks(func(r *ring.Ring) int { return min(len(r.Layout().MembersIn(region)), 1) }) {
		return hold(Region, "region %s would have no member", region)
	}
	for p := 0; p < then.Partitions(); p += then.Q() { // the partitions of a bucket have one number of replicas
		if shrinks(func(r *ring.Ring) int { return len(r.PrimariesIn(p, region)) }) {
			return hold(Replicas, "%s would have fewer replicas", c.keysOf(p))
		}
	}
	if shrinks(func(r *ring.Ring) int { return min(len(r.Members()), 3) }) {
		return hold(Replicas, "only two members would be left")
	}
	if shrinks(func(r *ring.Ring) int { return zones(r, region) }) {
		return hold(Zone, "the members would be in fewer zones")
	}
	return c.room(then)
}

// zones counts the zones of a region, over which the ring spreads each partition. If no member names a zone, the ring takes each member
// for one, and only as many as N matter. Otherwise a member without a zone may be anywhere.
func zones(r *ring.Ring, region string) int {
	members, named := r.Layout().MembersIn(region), map[string]bool{}
	for _, m := range members {
		named[m.Zone] = true
	}
	delete(named, "")
	return cmp.Or(len(named), min(len(members), r.Layout().N))
}

func (c facts) room(then *ring.Ring) *Hold {
	if short := c.Shortages(then); len(short) > 0 {
		return hold(Room, "%s", short[0])
	}
	return nil
}
