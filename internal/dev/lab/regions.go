package lab

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/links"
)

// The round trips between regions: New York to London, and either to Tokyo.
const (
	firstTwoRTT = 70 * time.Millisecond
	otherRTT    = 150 * time.Millisecond
)

// regionsOf returns the regions in the order of their first nodes.
func regionsOf(members []*member) (regions []string) {
	for _, m := range members {
		if !slices.Contains(regions, m.Region) {
			regions = append(regions, m.Region)
		}
	}
	return regions
}

// distances returns the links without faults. Those between regions have a delay.
func distances(members []*member) map[route]links.Way {
	regions, ways := regionsOf(members), map[route]links.Way{}
	for _, a := range members {
		for _, b := range members {
			switch {
			case a.Region == b.Region:
			case slices.Index(regions, a.Region) < 2 && slices.Index(regions, b.Region) < 2:
				ways[route{a, b}] = links.Way{Delay: firstTwoRTT / 2}
			default:
				ways[route{a, b}] = links.Way{Delay: otherRTT / 2}
			}
		}
	}
	return ways
}

// inRegion returns the nodes of a region. mu is held.
func (l *Lab) inRegion(name string) []*member {
	return slices.DeleteFunc(slices.Clone(l.members), func(m *member) bool { return name == "" || m.Region != name })
}
