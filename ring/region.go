package ring

import (
	"fmt"
	"slices"
	"strings"
)

// DefaultRegion is the region of a member that names none.
const DefaultRegion = "default"

// Limits of regions.
const (
	MaxRegionName = 32 // bytes
	// MaxPrimaries bounds the copies of a key in a layout that lists several regions: n times their number.
	MaxPrimaries = 15
)

// RegionName returns the member's region, which is DefaultRegion if it names none.
func (m Member) RegionName() string {
	if m.Region == "" {
		return DefaultRegion
	}
	return m.Region
}

// namesRegion reports whether the member is outside the default region.
func (m Member) namesRegion() bool { return m.RegionName() != DefaultRegion }

// HasRegions reports whether any member is outside the default region.
func (l Layout) HasRegions() bool { return slices.ContainsFunc(l.Members, Member.namesRegion) }

// MemberRegions returns the regions of all members, sorted, whether they hold copies or not.
func (l Layout) MemberRegions() []string {
	var out []string
	for _, m := range l.Members {
		if !slices.Contains(out, m.RegionName()) {
			out = append(out, m.RegionName())
		}
	}
	slices.Sort(out)
	return out
}

// HoldingRegions returns the regions that hold copies, sorted: Regions, or those of all members if that is empty. The
// result is read-only.
func (l Layout) HoldingRegions() []string {
	if len(l.Regions) > 0 {
		return l.Regions
	}
	return l.MemberRegions()
}

// MembersIn returns the members of a region, in a slice of the caller's own.
func (l Layout) MembersIn(region string) []Member {
	return slices.DeleteFunc(slices.Clone(l.Members), func(m Member) bool { return m.RegionName() != region })
}

// Copies returns the number of primaries of a key that has n replicas in each region. A region with fewer members than
// n has one on each of them.
func (l Layout) Copies(n int) int {
	total := 0
	for _, region := range l.HoldingRegions() {
		total += min(n, len(l.MembersIn(region)))
	}
	return total
}

// only returns one region as a layout without regions, with its part of the table.
func (l Layout) only(region string) Layout {
	part := l
	part.Members, part.Regions, part.Primaries = sorted(l.MembersIn(region)), nil, nil
	for i := range part.Members {
		part.Members[i].Region = ""
	}
	number := numbers(part.Members)
	for _, id := range l.Primaries {
		if _, ok := number[id]; ok {
			part.Primaries = append(part.Primaries, id)
		}
	}
	return part
}

// checkRegions needs valid members and buckets.
func (l Layout) checkRegions() error {
	all := l.MemberRegions()
	for i, region := range all {
		for _, other := range all[:i] {
			if strings.EqualFold(region, other) {
				return invalid("Members", "the regions %q and %q differ only in case", other, region)
			}
		}
	}
	for i, region := range l.Regions {
		field := fmt.Sprintf("Regions[%d]", i)
		if !slices.Contains(all, region) {
			return invalid(field, "no member is in region %q", region)
		}
		if i > 0 && l.Regions[i-1] >= region {
			return invalid(field, "%q is not above the name before it", region)
		}
	}
	if err := l.checkCopies("N", l.N); err != nil {
		return err
	}
	for _, b := range l.Buckets {
		if err := l.checkCopies(fmt.Sprintf("BucketN[%q]", b.Bucket), b.N); err != nil {
			return err
		}
	}
	return nil
}

// checkCopies counts n copies also for a region with fewer members, so that the limit never refuses a join.
func (l Layout) checkCopies(field string, n int) error {
	if regions := len(l.HoldingRegions()); regions > 1 && n*regions > MaxPrimaries {
		return invalid(field, "n=%d in each of %d regions makes %d copies of a key, at most %d", n, regions, n*regions, MaxPrimaries)
	}
	return nil
}

// checkRegionalTable requires each partition to have each region's number of primaries. The table's length is right.
func (l Layout) checkRegionalTable(number map[NodeID]int) error {
	regions, width := l.HoldingRegions(), l.width()
	place := make([]int, len(l.Members))
	for i, m := range l.Members {
		place[i] = slices.Index(regions, m.RegionName())
	}
	want, left := make([]int, len(regions)), make([]int, len(regions))
	for i, region := range regions {
		want[i] = min(l.N, len(l.MembersIn(region)))
	}
	for at, id := range l.Primaries {
		if at%width == 0 {
			copy(left, want)
		}
		i := place[number[id]]
		if i < 0 || left[i] == 0 {
			return invalid(fmt.Sprintf("Primaries[%d]", at), "%s is one too many for its region", id)
		}
		left[i]--
	}
	return nil
}

// changeRegions sets the regions that hold copies. The members of l are the new ones; before is the layout that c changes.
func (l *Layout) changeRegions(before Layout, c Change) error {
	all, held := l.MemberRegions(), before.HoldingRegions()
	regions := slices.DeleteFunc(slices.Clone(held), func(region string) bool {
		return region == c.DropRegion || !slices.Contains(all, region)
	})
	if c.DropRegion != "" && !slices.Contains(held, c.DropRegion) {
		return invalid("DropRegion", "region %q holds no copies", c.DropRegion)
	}
	switch {
	case c.AddRegion == "":
	case slices.Contains(held, c.AddRegion):
		return invalid("AddRegion", "region %q holds copies already", c.AddRegion)
	case !slices.Contains(all, c.AddRegion):
		return invalid("AddRegion", "no member is in region %q", c.AddRegion)
	default:
		regions = append(regions, c.AddRegion)
		slices.Sort(regions)
	}
	if len(regions) == 0 {
		return invalid("Regions", "no region that holds copies would be left")
	}
	l.Regions = nil
	if l.HasRegions() {
		l.Regions = regions
	}
	return nil
}

// assignRegions fills the table of next, region by region. A region that c does not concern keeps its primaries.
func (next *Layout) assignRegions(l Layout, c Change, e *edit) {
	var parts []Layout
	for _, region := range next.HoldingRegions() {
		before, after := l.only(region), next.only(region)
		switch {
		case !slices.Contains(l.HoldingRegions(), region):
			after.Primaries = after.firstTable()
		case slices.Equal(before.Members, after.Members):
			after.Primaries = before.assigned()
		default:
			part := newEdit(after.Members)
			part.updates = slices.ContainsFunc(c.Update, func(m Member) bool { return m.RegionName() == region })
			for old, heir := range e.successor {
				if _, ok := part.now[heir]; ok {
					part.successor[old] = heir
				}
			}
			after.assign(before, part)
		}
		parts = append(parts, after)
	}
	next.Primaries = mergeTables(parts)
}

// mergeTables returns the table of a layout from those of its regions.
func mergeTables(parts []Layout) []NodeID {
	var table []NodeID
	for p := range parts[0].Partitions {
		first := len(table)
		for _, part := range parts {
			width := part.width()
			table = append(table, part.Primaries[p*width:(p+1)*width]...)
		}
		slices.SortFunc(table[first:], NodeID.Compare)
	}
	return table
}

// interleave computes a ring for each region that holds copies, and makes r's walks by taking theirs in turns. So for any
// n, the first n of each region are a prefix of the walk.
func (r *Ring) interleave(n int) {
	l := r.layout
	for _, region := range r.regions {
		part := newRing(l.only(region), n)
		part.place()
		r.parts = append(r.parts, part)
	}
	var idle []NodeID
	for _, m := range l.Members {
		if !slices.Contains(r.regions, m.RegionName()) {
			idle = append(idle, m.ID)
		}
	}
	deepest := 0
	for _, part := range r.parts {
		deepest = max(deepest, part.depth)
	}
	r.lists = make([]NodeID, 0, l.Partitions*r.depth)
	var walk []NodeID
	for p := range l.Partitions {
		walk = walk[:0]
		for turn := range deepest {
			for i := range r.parts {
				if part := r.parts[(p+i)%len(r.parts)]; turn < part.depth {
					walk = append(walk, part.Walk(p)[turn])
				}
			}
		}
		walk = append(walk, idle...)
		r.lists = append(r.lists, walk[:r.depth]...)
	}
	for _, part := range r.parts {
		part.dropFallbacks()
	}
}

// dropFallbacks frees the part of each walk that Primaries never returns.
func (r *Ring) dropFallbacks() {
	depth := slices.Max(r.ns)
	lists := make([]NodeID, 0, r.Q()*depth)
	for p := range r.Q() {
		lists = append(lists, r.Walk(p)[:depth]...)
	}
	r.lists, r.depth = lists, depth
}

// Regions returns the regions that hold copies, sorted: shared, read-only. Without regions it is DefaultRegion alone.
func (r *Ring) Regions() []string { return r.regions }

// RegionOf returns the name of a member's region, and "" if id is no member.
func (r *Ring) RegionOf(id NodeID) string {
	if m, ok := r.Member(id); ok {
		return m.RegionName()
	}
	return ""
}

// PrimariesIn returns the primaries of partition p in a region, in preference order, and none if the region holds no
// copies: shared, read-only, no allocation.
func (r *Ring) PrimariesIn(p int, region string) []NodeID {
	switch i := slices.Index(r.regions, region); {
	case i < 0:
		return nil
	case r.parts == nil:
		return r.Primaries(p)
	default:
		return r.parts[i].Primaries(p)
	}
}

// narrowerThan reports whether partition p has fewer primaries in any region than it has in an older ring.
func (r *Ring) narrowerThan(older *Ring, p int) bool {
	return slices.ContainsFunc(older.regions, func(region string) bool {
		return len(r.PrimariesIn(p, region)) < len(older.PrimariesIn(p, region))
	})
}

// RegionOf returns the name of the region of a member of any live epoch, and "" if id is none.
func (e *Epochs) RegionOf(id NodeID) string {
	if m, ok := e.Member(id); ok {
		return m.RegionName()
	}
	return ""
}

// Regional reports whether the members of the live epochs are in more than one region. It reads a stored value.
func (e *Epochs) Regional() bool { return e.regional }

func spanRegions(rings []*Ring) bool {
	first := rings[0].Members()[0].RegionName()
	return slices.ContainsFunc(rings, func(r *Ring) bool {
		return slices.ContainsFunc(r.Members(), func(m Member) bool { return m.RegionName() != first })
	})
}
