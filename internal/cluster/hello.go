package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// ErrOtherCluster is wrapped by Verify's error about a peer of another cluster.
var ErrOtherCluster = errors.New("another cluster")

const (
	helloVersion = 3
	helloFields2 = 6 // of format 2
)

// hello is what a node proves itself with when it connects.
type hello struct {
	ID        ring.NodeID
	Cluster   string
	ClusterID digest   // zero: no layout yet
	Starts    []uint64 // every start id of its directory, oldest first, the present one last
	Lineages  [][16]byte
	Journal   bool     // the rest is known; since format 3
	Frame     uint64   // the last one of the journal when the process started
	AtStarts  []uint64 // as in Cluster.atStarts
}

func (h *hello) fields() []any {
	return []any{
		helloVersion, &h.ID, &h.Cluster, &h.ClusterID, wire.Max(maxStarts, &h.Starts), wire.Max(ring.MaxLineages, &h.Lineages),
		&h.Journal, &h.Frame, wire.Max(2*maxFound, &h.AtStarts),
	}
}

func (h *hello) encode() []byte { return wire.Marshal(h.fields()...) }

func decodeHello(b []byte) (*hello, error) {
	h := &hello{}
	if err := wire.UnmarshalFormats(b, h.fields(), helloFields2); err != nil {
		return nil, err
	}
	if len(h.Starts) == 0 {
		return nil, fmt.Errorf("%w: no start id", wire.ErrMalformed)
	}
	return h, checkNames(h.Cluster)
}

func (c *Cluster) setHello() {
	h := &hello{ID: c.cfg.Self, Cluster: c.cfg.Cluster, Starts: c.starts}
	if id := c.clusterID.Load(); id != nil {
		h.ClusterID = *id
	}
	if ids := c.lineages.Load(); ids != nil {
		h.Lineages = *ids
	}
	if j := c.journal.Load(); j != nil {
		h.Journal, h.Frame, h.AtStarts = true, j.Found, c.atStarts
	}
	b := h.encode()
	c.hello.Store(&b)
}

// Hello returns what this node proves itself with to a peer, at most 13 kB. It must not be changed.
// A silent process has none, because a peer would store its start.
func (c *Cluster) Hello() []byte {
	if c.Silent() {
		return nil
	}
	return *c.hello.Load()
}

// Verify judges a peer's Hello. It returns nil only when the peer is of this cluster (as far as both know) and
// no older or second copy of itself; a start id not seen before is on disk by then. The text of an error should
// be sent to the peer, which passes it to Refused.
func (c *Cluster) Verify(id ring.NodeID, raw []byte) error {
	if c.Silent() {
		return errSilent
	}
	h, err := decodeHello(raw)
	if err != nil {
		return fmt.Errorf("hello: %w", err)
	}
	err = c.verify(id, h)
	older := errors.Is(err, ErrRolledBack) && c.accepted.knowsMore(id, h)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.copies, id)
	switch start := h.Starts[len(h.Starts)-1]; {
	case err == nil:
		c.greeted[id] = h.Starts
	case errors.Is(err, ErrRolledBack):
		c.copies[id] = refusedStart{start, older && !slices.Contains(c.greeted[id], start)}
		c.checkCopies()
	}
	return err
}

// refusedStart is a start of a peer that this node refuses as a copy.
type refusedStart struct {
	start uint64
	// restored: its directory was put back. Not so if only gossip knows a later start, or if this node has accepted a successor of this one: mostly the
	// handshake has only come late then.
	restored bool
}

// checkCopies has this node serve no more if it takes most members for copies: mostly the cluster was restored, and this directory was not. It would
// pass on later deletes to nodes that have joined since, and through them to all. mu is held.
func (c *Cluster) checkCopies() {
	if c.layout == nil {
		return
	}
	refused := 0
	for _, m := range c.layout.Members {
		if c.copies[m.ID].restored {
			refused++
		}
	}
	if 2*refused > len(c.layout.Members) {
		c.stopServingLocked(outage{cause: causeCopy, text: RolledBack + ": most members seem to run on older copies of their directories, " +
			`or this directory comes from a cluster of copies. Keep all directories, and follow "Directory copies" in the manual`})
	}
}

// peerIsTheStaleCopy reports whether a peer that refuses this node as a copy is one itself. After a cluster was restored, a
// directory that is put back later remembers more of each member than there is. The two then refuse each other, and the
// node that most members have accepted is right.
func (c *Cluster) peerIsTheStaleCopy(id ring.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copies[id].restored && c.metMostLocked()
}

// InDoubt reports whether this node takes members for copies, and most members have not accepted it. A copy that is stopped counts, too: perhaps the
// whole cluster was restored, and is just being restarted. A node is also in doubt while its peers list a twin.
func (c *Cluster) InDoubt() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.doubt() != "" || c.layout != nil && !c.metMostLocked() &&
		slices.ContainsFunc(c.layout.Members, func(m ring.Member) bool { return c.copies[m.ID].restored })
}

// metMost reports whether most members have accepted this start.
func (c *Cluster) metMost() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.metMostLocked()
}

func (c *Cluster) metMostLocked() bool {
	return c.layout != nil && 2*len(c.unmetLocked()) < len(c.layout.Members)
}

func (c *Cluster) verify(id ring.NodeID, h *hello) error {
	if h.ID != id {
		return fmt.Errorf("hello: node %s presents the hello of %s", id, h.ID)
	}
	if h.Cluster != c.cfg.Cluster {
		return fmt.Errorf("%w: it is called %q, this one %q", ErrOtherCluster, h.Cluster, c.cfg.Cluster)
	}
	if own := c.clusterID.Load(); own != nil && !h.ClusterID.zero() && h.ClusterID != *own {
		return fmt.Errorf("%w of the same name %q: its id is %s, this one's %s", ErrOtherCluster, h.Cluster, h.ClusterID, *own)
	}
	if id == c.cfg.Self {
		if h.Starts[len(h.Starts)-1] == c.start {
			return nil // this very process
		}
		return fmt.Errorf("%w: node %s meets a live process with its own id", ErrRolledBack, id)
	}
	if err := c.verifyLineage(id, h); err != nil {
		return err
	}
	switch {
	case c.isRemoved(id) && c.ahead(h): // it must not take this for a removal that counts
		return fmt.Errorf("%w: %s there, %s here", ErrApart, lineageText(h.Lineages), lineageText(*c.lineages.Load()))
	case c.isRemoved(id):
		return fmt.Errorf("%w: node %s; %s", ErrRemoved, id, removedAdvice)
	}
	if err := c.checkLive(id, h); err != nil {
		return err
	}
	if err := c.accepted.accept(id, h); err != nil {
		return err
	}
	c.compareCapabilities()
	c.meetAgain(id)
	return nil
}

// meetAgain has gossip look at once for a node that seems dead, and has just shaken hands: requests pass it by until then.
func (c *Cluster) meetAgain(id ring.NodeID) {
	c.mu.Lock()
	addr := ""
	if p := c.peers[id]; p != nil && p.heard && !p.alive {
		addr = p.GossipAddr
	}
	c.mu.Unlock()
	if addr == "" {
		return
	}
	select {
	case c.met <- addr:
	default: // the round that comes anyway finds it
	}
}

// ahead reports whether a peer goes by a forced removal that this node has not learnt. What this node knows of removals
// may be what the lost side decided.
func (c *Cluster) ahead(h *hello) bool {
	own := c.lineages.Load()
	return own != nil && !h.ClusterID.zero() && ring.KinshipOf(h.Lineages, *own) == ring.Descendant
}

// verifyLineage refuses a peer that was left behind by a forced removal, or goes by another one.
func (c *Cluster) verifyLineage(id ring.NodeID, h *hello) error {
	own := c.lineages.Load()
	if own == nil || h.ClusterID.zero() {
		return nil
	}
	switch ring.KinshipOf(h.Lineages, *own) {
	case ring.Ancestor:
		// A member of an older epoch leaves: what it holds has still to be had from it.
		if s := c.live(); !s.Member(id) || c.isRemoved(id) {
			return fmt.Errorf("%w: node %s (epoch %d, lineage %s); %s", ErrRemoved, id, s.Newest().Epoch, lineageText(*own), removedAdvice)
		}
	case ring.Apart:
		return fmt.Errorf("%w: %s there, %s here", ErrApart, lineageText(h.Lineages), lineageText(*own))
	}
	return nil
}

// checkLive refuses an id that gossip shows alive under a start that the peer's directory does not know.
func (c *Cluster) checkLive(id ring.NodeID, h *hello) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[id]
	if p != nil && p.alive && p.heard && !slices.Contains(h.Starts, p.meta.Start) {
		return fmt.Errorf("%w: node %s is alive at %s with a start that this directory does not know; %s",
			ErrRolledBack, id, p.GossipAddr, copyAdvice)
	}
	return nil
}
