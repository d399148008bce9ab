package api

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// reach says which members of its region this node reaches.
type reach struct {
	members int      // this node included, if it is one
	silent  []string // names
}

// reach counts the members that reads use: a joining node counts once it holds its keys, and a leaving one until others hold them.
// Members that were removed do not count. A node whose region has no members yet depends on all members.
func (a *api) reach() (r reach) {
	e := a.epochs()
	if e == nil {
		return r
	}
	self, _ := e.Member(a.deps.Self)
	count := func(counts func(ring.Member) bool) {
		for _, m := range e.Reading().Members() {
			if !counts(m) || e.Removed(m.ID) {
				continue
			}
			if r.members++; !a.deps.Cluster.Alive(m.ID) {
				r.silent = append(r.silent, m.Name)
			}
		}
	}
	if count(func(m ring.Member) bool { return m.Region == self.Region }); r.members == 0 {
		count(func(ring.Member) bool { return true })
	}
	return r
}

// minority reports whether the node reaches half of the members or fewer.
func (r reach) minority() bool { return len(r.silent) > 0 && 2*len(r.silent) >= r.members }

// String describes a minority.
func (r reach) String() string {
	return fmt.Sprintf("no quorum: this node reaches %d of the %d members of its region, and not %s; requests that need a quorum may fail here: "+
		"use another node, and check those members and the network", r.members-len(r.silent), r.members, strings.Join(r.silent, ", "))
}

// closeIfCutOff makes the answer the last of its connection if another node may serve the client better. Behind a balancer of TCP
// connections, the client would otherwise stay at this node. Two silent members are enough, since a node that is cut off from many
// notices them one by one.
func (a *api) closeIfCutOff(h http.Header) {
	if r := a.reach(); r.minority() || len(r.silent) >= 2 || a.deps.Cluster.Ready() != nil {
		h.Set("Connection", "close")
	}
}
