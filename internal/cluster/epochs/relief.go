package epochs

import (
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// This file has the rules for a join that overlaps a change which waits for room. ../ROOM.md has the reasons.

// maxLiveForRelief leaves half of the live epochs to removals.
const maxLiveForRelief = MaxLive / 2

// Relieves reports whether the new node m may join although a change is under way: a member of its region lacks room for the change,
// and all members answer.
func (p Planner) Relieves(live []ring.Layout, m ring.Member) bool {
	if len(live) < 2 || len(live) >= maxLiveForRelief || (State{Layouts: live}).Member(m.ID) {
		return false
	}
	full := func(near ring.Member) bool { return slices.Contains(p.Full, near.ID) }
	return slices.ContainsFunc(live[len(live)-1].MembersIn(m.RegionName()), full) && len(silent(live, p.Alive)) == 0
}

// IsRelief reports whether next adds a node that Relieves the change under way.
func (p Planner) IsRelief(live []ring.Layout, next ring.Layout) bool {
	return slices.ContainsFunc(next.Members, func(m ring.Member) bool { return p.Relieves(live, m) })
}

// Admit returns the layout after a change that new nodes have asked for.
func (p Planner) Admit(live []ring.Layout, change ring.Change) (ring.Layout, error) {
	next, err := live[len(live)-1].Next(change)
	if err == nil && p.IsRelief(live, next) {
		next = rebase(live, next)
	}
	return next, err
}

// rebase gives next the primaries that one change from the oldest live layout would give it. So the old members gain as little as
// possible. If no single change leads there, next keeps its primaries.
func rebase(live []ring.Layout, next ring.Layout) ring.Layout {
	base := live[0]
	change := ring.Change{Join: arrivals(live, next), Replace: map[ring.NodeID]ring.Member{}}
	var gone []ring.Member
	for _, old := range base.Members {
		if now, stays := next.Member(old.ID); !stays {
			gone = append(gone, old)
		} else if now != old {
			change.Update = append(change.Update, now)
		}
	}
	for _, anyZone := range []bool{false, true} {
		gone = slices.DeleteFunc(gone, func(old ring.Member) bool {
			i := slices.IndexFunc(change.Join, func(m ring.Member) bool {
				return m.RegionName() == old.RegionName() && (anyZone || m.Zone == old.Zone)
			})
			if i >= 0 {
				change.Replace[old.ID] = change.Join[i]
				change.Join = slices.Delete(change.Join, i, i+1)
			}
			return i >= 0
		})
	}
	for _, old := range gone {
		change.Leave = append(change.Leave, old.ID)
	}
	change.AddRegion, change.DropRegion = holdsOnlyIn(next, base), holdsOnlyIn(base, next)
	if direct, err := base.Next(change); err == nil && slices.Equal(direct.HoldingRegions(), next.HoldingRegions()) {
		next.Primaries = direct.Primaries
	}
	return next
}

// arrivals lists the members of next that the oldest live layout lacks. The earliest come first, so that they keep their places.
func arrivals(live []ring.Layout, next ring.Layout) (out []ring.Member) {
	for _, id := range (State{Layouts: append(slices.Clone(live), next)}).WaitedFor() {
		_, old := live[0].Member(id)
		if m, stays := next.Member(id); stays && !old {
			out = append(out, m)
		}
	}
	return out
}

// holdsOnlyIn returns a region that holds copies in l and not in other, or "".
func holdsOnlyIn(l, other ring.Layout) string {
	for _, region := range l.HoldingRegions() {
		if !slices.Contains(other.HoldingRegions(), region) {
			return region
		}
	}
	return ""
}

// losesOnlyArrivals reports whether a join has overlapped a change, and the oldest live layout has none of the lost members.
func losesOnlyArrivals(live []ring.Layout, lost []ring.NodeID) bool {
	if len(live) < 3 || slices.ContainsFunc(lost, State{Layouts: live[:1]}.Member) {
		return false
	}
	return slices.ContainsFunc(live[len(live)-1].Members, func(m ring.Member) bool { return !(State{Layouts: live[:2]}).Member(m.ID) })
}

// SkipsBetween reports whether no member will ever read by an epoch between the oldest and the newest. A member reports SyncAck only for
// its newest epoch, and its Ack comes with all its earlier reports.
func (s State) SkipsBetween() bool {
	return len(s.Layouts) > 2 && len(s.Behind(Ack)) == 0 && !slices.ContainsFunc(s.WaitedFor(), func(id ring.NodeID) bool {
		return s.Table[id].SyncAck > s.Layouts[0].Epoch
	})
}
