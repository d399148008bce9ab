package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dunlindb/dunlin/ring"
)

// A twin is another live process with this node's id: one of the two runs on a directory copy. A copy harms by speaking, because peers
// may accept its start and then refuse the original. So a node peeks at a peer before it introduces itself (ROLLBACKS.md).

const (
	twinLimit = time.Second            // bounds the search for a twin, and with it the delay of a start
	twinPause = 500 * time.Millisecond // between two peeks at a peer that lists this node's id at another address
	twinDoubt = 3 * rejoinInterval     // how long such a listing counts
)

// twin is another process with this node's id, which answers or which a peer lists as alive.
type twin struct {
	addr  string
	start uint64 // 0: the process has not answered. It may be this node's former process, which has just crashed
}

// twinFinder looks for twins. Its methods are safe for concurrent use.
type twinFinder struct {
	conf  memberlist.Config
	self  ring.NodeID
	start uint64
	addr  string // this process's advertised gossip address
}

// in returns the twin that the node at an IP address is, or that the node lists, or nil. peer is that node's state.
func (f twinFinder) in(ctx context.Context, addr string, peer glimpse) *twin {
	if peer.body != nil && peer.body.ID == f.self {
		return f.other(addr, peer.body.Start)
	}
	i := slices.IndexFunc(peer.nodes, func(n *memberlist.Node) bool {
		id, m, _ := identify(n)
		return id == f.self && m.Start != f.start && n.State != memberlist.StateLeft
	})
	if i < 0 {
		return nil
	}
	listed := nodeAddr(peer.nodes[i]) // may be f.addr, and still lead to the twin: the settings may be copied, too
	ctx, cancel := context.WithTimeout(ctx, twinLimit)
	defer cancel()
	if there, err := peek(ctx, f.conf, listed); err == nil && there.body != nil && there.body.ID == f.self {
		return f.other(listed, there.body.Start)
	}
	if peer.nodes[i].State == memberlist.StateAlive && listed != f.addr {
		return &twin{addr: listed}
	}
	return nil
}

// other returns the twin that has answered with a start id. It returns nil if this process has reached itself at a second address.
func (f twinFinder) other(addr string, start uint64) *twin {
	if start == f.start {
		return nil
	}
	return &twin{addr, start}
}

// outage is the outage of the process that has found the twin. If the directory knows the twin's start, it was copied while the twin ran.
// That outage lasts, or the copy would get in when it restarts while its original is down.
func (t twin) outage(ancestry map[uint64]bool) outage {
	text := fmt.Sprintf("%s: %s at %s, so this process stays silent. ", RolledBack, twinAnswers, t.addr)
	if ancestry[t.start] {
		return outage{cause: causeCopy, lasts: true, text: text + "This directory was copied from that node while the node ran. " +
			`To use the copy, follow "Directory copies" in the manual, and delete ` + behindFile + " in this directory"}
	}
	return outage{cause: causeCopy, text: text + "Keep both directories. If the members work with that process, stop this one. " +
		`Otherwise follow "Directory copies" in the manual`}
}

// FindTwin asks the seeds and the known peers whether another process runs with this node's id. If one does, this process becomes
// Silent. Call FindTwin before Start, and before peers can connect. Its error is about the gossip address.
func (c *Cluster) FindTwin(ctx context.Context) error {
	if len(c.starts) == 1 || c.Silent() {
		return nil
	}
	conf, err := c.gossipConfig(ctx)
	if err != nil {
		return err
	}
	finder := twinFinder{*conf, c.cfg.Self, c.start, net.JoinHostPort(conf.AdvertiseAddr, strconv.Itoa(conf.AdvertisePort))}
	ctx, cancel := context.WithTimeout(ctx, twinLimit)
	defer cancel()
	var peeks sync.WaitGroup
	ask := func(ip string) {
		peer, _ := peek(ctx, *conf, ip) // an empty glimpse shows no twin
		if t := finder.in(ctx, ip, peer); t != nil && t.start != 0 {
			c.stopServing(t.outage(c.ancestry))
			cancel()
		}
	}
	peeks.Go(func() { ask(finder.addr) })
	for _, addr := range c.targets(0) {
		peeks.Go(func() {
			for _, ip := range c.resolve(ctx, addr) {
				peeks.Go(func() { ask(ip) })
			}
		})
	}
	peeks.Wait()
	return nil
}

// mayIntroduce reports whether a node answers at an IP address, and knows of no twin of this node or of a live peer. A twin that is
// only listed may have crashed, so mayIntroduce gives that node a few seconds to notice.
func (c *Cluster) mayIntroduce(ctx context.Context, addr string) bool {
	for end := time.Now().Add(rejoinInterval); ; {
		peer, err := peek(ctx, c.twins.conf, addr)
		if err != nil {
			c.log.Debug("no exchange of states", "op", "rejoin", "addr", addr, "err", err)
			return false
		}
		t := c.twins.in(ctx, addr, peer)
		c.mu.Lock()
		switch {
		case t == nil:
			t = c.twinOfPeer(peer)
		case t.start == 0:
			c.listedTwin = listedTwin{t.addr, time.Now()}
		case !c.metMostLocked() || 2*c.countDead(c.layout, c.cfg.Self) >= len(c.layout.Members):
			c.stopServingLocked(t.outage(c.ancestry))
		}
		refused := t != nil && (t.start != 0 || time.Now().After(end))
		if refused && !c.Silent() && c.quiet("twin", time.Now()) {
			c.log.Warn("another node knows a second process with a member's id, so this node keeps away from that node; "+
				`if this repeats, one side runs on directory copies: follow "Directory copies" in the manual`,
				"op", "rejoin", "addr", addr, "other", t.addr)
		}
		c.mu.Unlock()
		if t == nil || refused {
			return t == nil
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(twinPause):
		}
	}
}

// twinOfPeer returns a twin of a live peer that another node lists, or nil. An exchange with that node would show each twin to the other.
func (t *peerTable) twinOfPeer(other glimpse) *twin {
	for _, n := range other.nodes {
		id, m, _ := identify(n)
		if p := t.peers[id]; p != nil && p.alive && n.State == memberlist.StateAlive && p.GossipAddr != nodeAddr(n) && p.Start != m.Start {
			return &twin{addr: nodeAddr(n)}
		}
	}
	return nil
}

// listedTwin is the address at which a peer last listed a twin that did not answer.
type listedTwin struct {
	addr string
	at   time.Time
}

// doubt says why this process may not serve alone: the peers are there, and cannot check its directory while it keeps away from them.
// It is empty if nothing is in doubt.
func (v *voterState) doubt() string {
	if len(v.metSince) > 0 || time.Since(v.listedTwin.at) > twinDoubt {
		return ""
	}
	return fmt.Sprintf("the members still hear this node's id at %s. If the node has moved, wait some seconds. "+
		`If this directory is a copy, follow "Directory copies" in the manual`, v.listedTwin.addr)
}
