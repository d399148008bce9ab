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

// through returns the twin that is at an IP address, or that the node there lists, or nil. An error means that no node answers there.
func (f twinFinder) through(ctx context.Context, addr string) (*twin, error) {
	peer, err := peek(ctx, f.conf, addr)
	if err != nil {
		return nil, err
	}
	if peer.body != nil && peer.body.ID == f.self {
		return f.other(addr, peer.body.Start), nil
	}
	i := slices.IndexFunc(peer.nodes, func(n *memberlist.Node) bool { return n.Name == f.self.String() })
	if i < 0 || peer.nodes[i].State == memberlist.StateLeft || nodeAddr(peer.nodes[i]) == f.addr {
		return nil, nil
	}
	listed := nodeAddr(peer.nodes[i])
	ctx, cancel := context.WithTimeout(ctx, twinLimit)
	defer cancel()
	if there, err := peek(ctx, f.conf, listed); err == nil && there.body != nil && there.body.ID == f.self {
		return f.other(listed, there.body.Start), nil
	}
	if peer.nodes[i].State == memberlist.StateAlive {
		return &twin{addr: listed}, nil
	}
	return nil, nil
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
	return outage{cause: causeCopy, text: text + "Keep both directories. If that process runs on the copy, stop that process, " +
		`and restart this node. If this directory is the copy, follow "Directory copies" in the manual`}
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
		if t, _ := finder.through(ctx, ip); t != nil && t.start != 0 {
			c.stopServing(t.outage(c.ancestry))
			cancel()
		}
	}
	peeks.Go(func() { ask(finder.addr) }) // the settings may be copied, too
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

// mayIntroduce reports whether a node answers at an IP address, and knows of no twin. If that node lists a twin that does not answer,
// mayIntroduce waits a few seconds for the node to notice a crash.
func (c *Cluster) mayIntroduce(ctx context.Context, addr string) bool {
	end := time.Now().Add(rejoinInterval)
	t, err := c.twins.through(ctx, addr)
	for t != nil && t.start == 0 && time.Now().Before(end) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(twinPause):
		}
		t, err = c.twins.through(ctx, addr)
	}
	if err != nil {
		c.log.Debug("no exchange of states", "op", "rejoin", "addr", addr, "err", err)
		return false
	}
	if t == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case t.start != 0 && !(c.metMostLocked() && 2*c.countDead(c.layout, c.cfg.Self) < len(c.layout.Members)):
		c.stopServingLocked(t.outage(c.ancestry))
	case c.quiet("twin", time.Now()):
		c.log.Warn("another node lists a second process with this node's id, so this node keeps away from that node; "+
			`if this repeats, one of the two processes runs on a directory copy: follow "Directory copies" in the manual`,
			"op", "rejoin", "addr", addr, "other", t.addr)
	}
	return false
}
