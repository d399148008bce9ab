package epochs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// NeedsRegions says that the named nodes run a program without regions, as far as is known.
func NeedsRegions(names []string) string {
	return "regions need every member to run this release; update or start " + strings.Join(slices.Sorted(slices.Values(names)), ", ") + " first"
}

// KnowRegions refuses the first layout with regions unless all members can read it, and a later one unless its new members
// can. The change would wait for an older program for ever.
func (p Planner) KnowRegions(live []ring.Layout, next ring.Layout) error {
	if !next.HasRegions() {
		return nil
	}
	newest, all := live[len(live)-1], append(slices.Clip(live), next)
	var older []string
	for _, id := range (State{Layouts: all}).WaitedFor() {
		if _, member := newest.Member(id); member && newest.HasRegions() || p.Regions(id) {
			continue
		}
		m, _ := Find(all, id.String())
		older = append(older, m.Name)
	}
	if len(older) > 0 {
		return Refuse("%s", NeedsRegions(older))
	}
	return nil
}

// SameRegion refuses a replacement that is not in the region of the member that it replaces.
func SameRegion(old, heir ring.Member) error {
	if old.RegionName() == heir.RegionName() {
		return nil
	}
	return Refuse("%s is in region %s, and its replacement is in region %s: start the new node with --region %[2]s", old.Name, old.RegionName(), heir.RegionName())
}

// checkSpelling refuses a region that differs from a member's only in case.
func checkSpelling(l ring.Layout, region string) error {
	for _, known := range l.MemberRegions() {
		if known != region && strings.EqualFold(known, region) {
			return Refuse("the cluster spells region %q as %q: use that spelling", region, known)
		}
	}
	return nil
}

// changeRegion plans that a region begins or ends to hold copies.
func changeRegion(req Request, l ring.Layout) (ring.Layout, error) {
	if err := checkSpelling(l, req.Region); err != nil {
		return ring.Layout{}, err
	}
	known, holding := l.MemberRegions(), l.HoldingRegions()
	holds := slices.Contains(holding, req.Region)
	switch {
	case !slices.Contains(known, req.Region):
		text := fmt.Sprintf("no member is in region %.64q; the members are in %s", req.Region, strings.Join(known, ", "))
		if req.Action == ActionAddRegion {
			text += ". Start the nodes of a new region with --region, and wait until they have joined"
		}
		return ring.Layout{}, Refuse("%s", text)
	case req.Action == ActionAddRegion && holds:
		return ring.Layout{}, Refuse("region %s holds copies already", req.Region)
	case req.Action == ActionAddRegion:
		if err := checkCopies(l, len(holding)+1); err != nil {
			return ring.Layout{}, err
		}
		return l.Next(ring.Change{AddRegion: req.Region})
	case !holds:
		return ring.Layout{}, Refuse("region %s holds no copies; its members can leave", req.Region)
	case len(holding) == 1:
		return ring.Layout{}, Refuse("region %s is the only one that holds copies: add another region first", req.Region)
	}
	return l.Next(ring.Change{DropRegion: req.Region})
}

// checkCopies refuses a number of regions in which l's keys would have too many copies.
func checkCopies(l ring.Layout, regions int) error {
	if err := tooManyCopies(l.N, regions, "drop another region first"); err != nil {
		return err
	}
	for _, b := range l.Buckets {
		if err := tooManyCopies(b.N, regions, "give bucket "+b.Bucket+" a lower n first"); err != nil {
			return err
		}
	}
	return nil
}

func tooManyCopies(n, regions int, advice string) error {
	if regions == 1 || n*regions <= ring.MaxPrimaries {
		return nil
	}
	return Refuse("n=%d in each of %d regions makes %d copies of a key, and %d is the most: %s", n, regions, n*regions, ring.MaxPrimaries, advice)
}

// checkBucketN refuses a new n for a bucket that no region has the members for, which the ring would silently reduce.
func checkBucketN(l ring.Layout, n int) error {
	holding := l.HoldingRegions()
	if err := tooManyCopies(n, len(holding), fmt.Sprintf("use n=%d or less", ring.MaxPrimaries/len(holding))); err != nil {
		return err
	}
	most := 0
	for _, region := range holding {
		most = max(most, len(l.MembersIn(region)))
	}
	switch {
	case n <= most:
		return nil
	case l.HasRegions():
		return Refuse("n=%d counts for each region and needs as many members there; the largest region that holds copies has %d", n, most)
	}
	return Refuse("n=%d needs as many members, there are %d: %s", n, most, strings.Join(memberNames(l), ", "))
}

// without returns the layout after a change that takes members out. If they are all that hold copies in the newest
// layout, a region that is being dropped holds its copies again: nothing else could end the change.
func without(live []ring.Layout, change ring.Change) (ring.Layout, error) {
	newest := live[len(live)-1]
	stays := slices.DeleteFunc(slices.Concat(newest.Members, change.Join), func(m ring.Member) bool {
		return slices.Contains(change.Remove, m.ID) || slices.Contains(change.Leave, m.ID)
	})
	if len(stays) == 0 {
		return newest.Next(change) // which says so
	}
	for _, l := range slices.Backward(live) {
		for _, region := range l.HoldingRegions() {
			if !slices.ContainsFunc(stays, func(m ring.Member) bool { return m.RegionName() == region }) {
				continue
			}
			if l.Epoch != newest.Epoch {
				change.AddRegion = region
			}
			return newest.Next(change)
		}
	}
	return ring.Layout{}, Refuse("no member that holds copies would be left: only %s holds any, and another region must get its copies from there with dunlin region add",
		strings.Join(newest.HoldingRegions(), ", "))
}
