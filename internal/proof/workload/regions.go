package workload

import (
	"fmt"
	"slices"
)

const (
	// moveShare is the percentage of steps before which a client moves to a random region.
	moveShare = 10
	// sessionBytes is the size at which a client with regions begins a new session. A session keeps only its latest 128 names
	// there, which take more bytes than this.
	sessionBytes = 1000
)

// regional reports whether the nodes are in regions.
func (o Options) regional() bool { return o.Nodes[0].Region != "" }

// nodesIn returns the present nodes of a region, or of all regions if the name is empty. If a region has none left, it returns
// the former ones, so that a retry fails and never moves to another region.
func (o Options) nodesIn(region string) []Node {
	if region == "" {
		return o.nodes()
	}
	far := func(n Node) bool { return n.Region != region }
	if near := slices.DeleteFunc(o.nodes(), far); len(near) > 0 {
		return near
	}
	return slices.DeleteFunc(slices.Clone(o.Nodes), far)
}

// travel chooses the region and the session of the client's next step. Without regions it draws nothing.
func (c *client) travel() {
	if !c.opt.regional() {
		return
	}
	nodes := c.opt.nodes()
	if c.rnd.IntN(100) < moveShare || !slices.ContainsFunc(nodes, func(n Node) bool { return n.Region == c.region }) {
		c.region = nodes[c.rnd.IntN(len(nodes))].Region
	}
	if len(c.session) > sessionBytes {
		c.session = "new"
		c.renewals++
	}
}

// regionalQuery is query for a client in a region. Most requests are local, and one write of five waits for each region.
func (c *client) regionalQuery(p place, letter string) (q string, least int) {
	quorum, least := "local", 2
	switch x := c.rnd.IntN(10); {
	case x < 2 && letter == "w":
		quorum = "each"
	case x >= 8 && !p.strict && c.opt.Least && (letter == "r" || c.opt.LeastW < 2 && c.opt.typeOf(p.bucket) == ""):
		quorum, least = "1", 1
	}
	q = fmt.Sprintf("?%s=%s&timeout=%s", letter, quorum, c.opt.Timeout)
	if p.strict {
		q += "&sloppy=false"
	}
	return q, least
}
