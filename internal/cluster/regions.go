package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// region returns this node's region as layouts and gossip have it: empty for the default one.
func (c *Config) region() string {
	if c.Region == ring.DefaultRegion {
		return ""
	}
	return c.Region
}

// checkRegion refuses a setting that differs from the region under which this node has voted or is a member. A primary in
// another region would count in a majority whose writes it has missed. mu is held, or the node has not started.
func (c *Cluster) checkRegion() error {
	var m ring.Member
	var known bool
	switch {
	case c.layout != nil:
		m, known = c.layout.Member(c.cfg.Self)
	case c.vote != nil:
		m, known = c.vote.founder(c.cfg.Self)
	}
	if !known || m.Region == c.cfg.region() {
		return nil
	}
	set := "has no --region"
	if c.cfg.Region != "" {
		set = "is set to --region " + c.cfg.Region
	}
	return fmt.Errorf("the data directory belongs to a member in region %s, and this node %s: start it with --region %[1]s. "+
		"A member never changes its region. To move the node, let it leave, and start it with an empty directory", m.RegionName(), set)
}

// foundingIn returns the founding digest that a founder in a region publishes. An older program knows only the digest
// without a region. So it does not vote, which it would do for a layout without the regions, and for ever.
func foundingIn(settings digest, region string) digest {
	if region == "" {
		return settings
	}
	return sum("dunlin founding in a region", settings[:])
}

// foundsAlike reports whether a peer has this node's founding settings.
func (c *Cluster) foundsAlike(p *remote) bool {
	return p.meta.Founding == foundingIn(c.founding, p.meta.Region)
}

// regionsHoldUp returns why the members of l cannot found it yet, or why this node cannot join them, because of regions.
// It returns "" if nothing is in the way. mu is held.
//
// Only live members count here. The member that admits this node also knows the programs of those that are down.
func (c *Cluster) regionsHoldUp(l ring.Layout) string {
	if c.cfg.region() == "" && !l.HasRegions() {
		return ""
	}
	var older []string
	for _, m := range l.Members {
		if p := c.peers[m.ID]; p != nil && p.alive && p.Capabilities&CapRegions == 0 {
			older = append(older, m.Name)
		}
	}
	if len(older) > 0 {
		return epochs.NeedsRegions(older)
	}
	// A node that lacks the setting by mistake could be corrected only by a leave.
	if regions := l.MemberRegions(); c.cfg.Region == "" && !slices.Contains(regions, ring.DefaultRegion) {
		return fmt.Sprintf("this node has no --region, and every member has one: start it with one of %s, or with a new one", strings.Join(regions, ", "))
	}
	return ""
}
