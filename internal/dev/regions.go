package dev

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// maxRegions is how many regions can hold three copies each.
const maxRegions = ring.MaxPrimaries / defaultNodes

var regionName = regexp.MustCompile(fmt.Sprintf(`^[A-Za-z0-9._-]{1,%d}$`, ring.MaxRegionName))

// parseRegions reads the comma list of --regions. It returns nil for an empty text.
func parseRegions(list string) (names []string, err error) {
	if list == "" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		switch name = strings.TrimSpace(name); {
		case name == "":
		case !regionName.MatchString(name):
			return nil, fmt.Errorf("--regions: %.40q is no name of a region; use 1 to %d of A-Z a-z 0-9 . _ -, and commas between names", name, ring.MaxRegionName)
		case slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) }):
			return nil, fmt.Errorf("--regions: %s is named twice; name each region once", name)
		default:
			names = append(names, name)
		}
	}
	if len(names) < 2 || len(names) > maxRegions {
		return nil, fmt.Errorf("--regions: name 2 to %d regions, such as nyc,london,tokyo", maxRegions)
	}
	return names, nil
}

// newMarker describes a new cluster. If nodes is 0, each region gets three.
func newMarker(nodes int, regions []string) (marker, error) {
	nodes = cmp.Or(nodes, defaultNodes*max(len(regions), 1))
	if nodes < len(regions) {
		return marker{}, fmt.Errorf("--nodes: %d nodes cannot be in %d regions; the number counts all regions, so give at least one node for each", nodes, len(regions))
	}
	return marker{Format: 1, Nodes: nodes, Founders: nodes, Regions: regions}, nil
}

// checkRegions refuses other regions than those of an existing cluster.
func (m marker) checkRegions(dir string, regions []string) error {
	if regions == nil || slices.Equal(slices.Sorted(slices.Values(regions)), slices.Sorted(slices.Values(m.Regions))) {
		return nil
	}
	has := "no regions"
	if m.Regions != nil {
		has = "the regions " + strings.Join(m.Regions, ",")
	}
	return fmt.Errorf("--regions: the cluster in %s has %s; give another --dir, or --fresh to start over (deletes its data)", dir, has)
}

// nodeRegions returns the region of each node, or empty names. The founders of a region have consecutive numbers. Later nodes
// join the regions in turns, the smaller ones first.
func (m marker) nodeRegions() []string {
	out := make([]string, m.Nodes)
	if len(m.Regions) == 0 {
		return out
	}
	turns := make([]int, m.Nodes)
	for i := range turns {
		turns[i] = i % len(m.Regions)
	}
	slices.Sort(turns[:m.Founders])
	for i, turn := range turns {
		out[i] = m.Regions[turn]
	}
	return out
}
