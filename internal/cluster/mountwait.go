package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	// mountWait is the time that an operator gets to mount a volume, before --replace gives up a member at the risk of default writes.
	mountWait = 10 * time.Minute
	// mountForget is how long a node may pause its requests before its wait begins anew.
	mountForget = time.Minute
)

// errMountWait travels as text, for which the waiting node searches.
var errMountWait = errors.New("--replace waits ten minutes")

// mountWaits delays nodes with --replace, because a volume that is not mounted looks like a lost disk. A restart of this member
// begins each wait anew. The zero value is ready, and safe for concurrent use.
type mountWaits struct {
	mu    sync.Mutex
	nodes map[ring.NodeID]emptyNode
}

// emptyNode is the wait of one node with --replace.
type emptyNode struct {
	since, asked time.Time
	// accompanied says that another member has had an empty namesake meanwhile. The wait then outlasts the risk: the operator mounts
	// one volume after the other, and the first one's return must not cost the second.
	accompanied bool
}

// check returns an error that wraps errMountWait while the node heir has to wait. risky says whether its request risks default writes.
// nodes are all that gossip knows.
func (w *mountWaits) check(heir ring.Member, risky bool, nodes []MemberStatus) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(w.nodes, func(_ ring.NodeID, n emptyNode) bool { return now.Sub(n.asked) > mountForget })
	n, known := w.nodes[heir.ID]
	if !risky && !n.accompanied {
		delete(w.nodes, heir.ID)
		return nil
	}
	if !known {
		n.since = now
	}
	n.asked = now
	n.accompanied = n.accompanied || slices.ContainsFunc(nodes, func(m MemberStatus) bool {
		return m.Alive && m.State == StateLeftBehind && m.Name != heir.Name
	})
	if w.nodes == nil {
		w.nodes = map[ring.NodeID]emptyNode{}
	}
	if known || len(w.nodes) < maxJoins {
		w.nodes[heir.ID] = n
	}
	if now.Sub(n.since) >= mountWait {
		return nil
	}
	// Released nodes show 200 characters of this text.
	return fmt.Errorf("%w, because most replicas of some keys went missing: check that this node's volume is mounted, "+
		"or confirm its loss with `dunlin replace %s`", errMountWait, heir.Name)
}
