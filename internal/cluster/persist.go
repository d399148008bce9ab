package cluster

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// Names of the files in State.
const (
	keyStarts   = "starts"   // start ids of this directory, oldest first
	keySeen     = "seen"     // latest start id accepted from each peer
	keyFrames   = "frames"   // the last synced journal frame that each peer told of
	keyFound    = "found"    // what the journal held at each of the latest starts
	keyPeers    = "peers"    // where peers were last; a cache, may be lost
	keyVote     = "vote"     // this node's only vote
	keyEpochs   = "epochs"   // the live epochs: their layouts, and how far everybody has come
	keyHeard    = "heard"    // live epochs that were decided, and that this node may not be prepared for yet
	keyJoin     = "join"     // whether this node asked to become a member, and became one
	keyRegister = "register" // this node's vote on the next epoch
	keyPromise  = "promise"  // the forced removal that this node has promised to go by
	keyBehind   = "behind"   // why this node stays out of service, also after a restart
)

const (
	maxStarts      = 1000
	maxPeers       = 4096
	persistVersion = 1
)

// peerRecord is what is remembered of a peer over a restart.
type peerRecord struct {
	ID         ring.NodeID
	Name       string
	HTTPAddr   string
	RPCAddr    string
	GossipAddr string
	Zone       string
	Weight     int
	Start      uint64 // start id last heard in gossip, unverified

	Capabilities Capabilities // of that start's program; in a file of its own, which older programs leave alone
}

// HasLayout reports whether the state is that of a node that is or was a member.
func HasLayout(s State) bool {
	b, _ := s.Load(keyEpochs) // New reports a file that it cannot read
	return b != nil
}

func encodeStarts(ids []uint64) []byte { return wire.Marshal(persistVersion, &ids) }

func decodeStarts(b []byte) (ids []uint64, err error) {
	err = wire.Unmarshal(b, persistVersion, wire.Max(maxStarts, &ids))
	return ids, err
}

func encodeSeen(seen map[ring.NodeID]uint64) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(2)
	e.Uint(persistVersion)
	e.Array(2 * len(seen))
	for _, id := range slices.SortedFunc(maps.Keys(seen), ring.NodeID.Compare) {
		e.Raw(id[:])
		e.Uint(seen[id])
	}
	return e.Copy()
}

func decodeSeen(b []byte) (map[ring.NodeID]uint64, error) {
	seen := map[ring.NodeID]uint64{}
	d := wire.NewDecoder(b)
	d.ArrayOf(2)
	version(d, persistVersion, "start ids of peers")
	n := d.Array(2 * maxPeers)
	if n%2 != 0 {
		d.Fail("odd number of values")
	}
	for i := 0; i < n && d.Err() == nil; i += 2 {
		var id ring.NodeID
		d.Fixed(id[:])
		seen[id] = d.Uint()
	}
	return seen, d.Done()
}

func (p *peerRecord) fields() []any {
	return []any{
		&p.ID, &p.Name, wire.Max(MaxAddress, &p.HTTPAddr), wire.Max(MaxAddress, &p.RPCAddr), wire.Max(MaxAddress, &p.GossipAddr),
		wire.Max(MaxZone, &p.Zone), wire.Max(maxWeight, &p.Weight), &p.Start,
	}
}

func encodePeers(peers []peerRecord) []byte {
	records := make([]wire.Message, len(peers))
	for i := range peers {
		records[i] = wire.Marshal(peers[i].fields()...)
	}
	return wire.Marshal(persistVersion, &records)
}

func decodePeers(b []byte) ([]peerRecord, error) {
	var records []wire.Message
	if err := wire.Unmarshal(b, persistVersion, wire.Max(maxPeers, &records)); err != nil {
		return nil, err
	}
	var peers []peerRecord
	for _, raw := range records {
		var p peerRecord
		if err := errors.Join(wire.Unmarshal(raw, p.fields()...), checkNames(p.Name)); err != nil {
			return nil, err
		}
		peers = append(peers, p)
	}
	return peers, nil
}

// load reads everything that a former start left. Only the peers file may be damaged: it is a cache, while a
// lost vote, layout or list of start ids could let this node vote twice or hide that it was rolled back.
func (c *Cluster) load() error {
	if err := c.welcome(); err != nil {
		return err
	}
	if err := c.loadStarts(); err != nil {
		return err
	}
	if err := errors.Join(c.accepted.load(c.read), c.loadFound()); err != nil {
		return err
	}
	raw, err := c.read(keyVote)
	if err != nil {
		return err
	}
	if raw != nil {
		if c.vote, err = decodeVote(raw); err != nil {
			return damaged(keyVote, err)
		}
		if c.vote.Cluster != c.cfg.Cluster {
			return fmt.Errorf("the data directory belongs to cluster %q and this node is set to cluster %q: change the cluster name or the data directory", c.vote.Cluster, c.cfg.Cluster)
		}
		if _, ok := c.vote.founder(c.cfg.Self); !ok {
			return fmt.Errorf("the data directory holds the vote of another node: its founders do not include this node's id %x", c.cfg.Self[:])
		}
	}
	if err := c.loadEpochs(); err != nil {
		return err
	}
	if err := c.loadForce(); err != nil {
		return err
	}
	c.loadPeers()
	c.loadCapabilities()
	if raw, err = c.read(keyBehind); len(raw) > 0 {
		c.stopServing(storedOutage(string(raw)))
	}
	return err
}

// welcome notes of a directory that has never been used that it may become a member's: it may be made one before it could
// ask, by an operator who has it replace another. Later, what is missing was lost.
func (c *Cluster) welcome() error {
	for _, name := range []string{keyStarts, keyJoin, keyEpochs, keyHeard, keyVote, keyRegister} {
		if raw, err := c.read(name); err != nil || raw != nil {
			return err
		}
	}
	return c.setAsked(joinAsked)
}

// dispensable are the files that may be lost: caches, and those that the manual has operators delete.
var dispensable = []string{keyPeers, keyCapabilities, keySeen, keyFrames, keyBehind}

func (c *Cluster) read(name string) ([]byte, error) {
	b, err := c.cfg.State.Load(name)
	if errors.Is(err, fs.ErrNotExist) && slices.Contains(dispensable, name) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %q of the data directory: %w", name, err)
	}
	return b, nil
}

func damaged(name string, err error) error {
	return fmt.Errorf("%q in the data directory is damaged and cannot be ignored: %w: "+
		"move the directory aside, start the node with an empty directory, and replace the member", name, err)
}

// loadStarts appends this start's id durably before anything else can publish it.
func (c *Cluster) loadStarts() error {
	raw, err := c.read(keyStarts)
	if err != nil {
		return err
	}
	if raw != nil {
		if c.starts, err = decodeStarts(raw); err != nil {
			return damaged(keyStarts, err)
		}
	}
	c.start = newStartID()
	if len(c.starts) >= maxStarts {
		c.starts = slices.Clone(c.starts[len(c.starts)-maxStarts+1:])
	}
	c.starts = append(c.starts, c.start)
	if err := c.cfg.State.Save(keyStarts, encodeStarts(c.starts)); err != nil {
		return fmt.Errorf("storing this start's id: %w", err)
	}
	return nil
}

// newStartID is never zero, which means "none" elsewhere. It comes from the system and never from Config.Rand:
// two copies of one directory must not draw the same id.
func newStartID() uint64 {
	for {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		if id := binary.BigEndian.Uint64(b[:]); id != 0 {
			return id
		}
	}
}

func (c *Cluster) loadEpochs() error {
	raw, err := c.read(keyRegister)
	if err != nil {
		return err
	}
	if raw != nil {
		if c.register, err = paxos.DecodeState(raw); err != nil {
			return damaged(keyRegister, err)
		}
	}
	if raw, err = c.read(keyHeard); err != nil {
		return err
	}
	if raw != nil {
		s, err := epochs.Decode(raw)
		if err != nil {
			return damaged(keyHeard, err)
		}
		c.decided, c.offered = &s, &s
	}
	if raw, err = c.read(keyJoin); err != nil {
		return err
	}
	if len(raw) > 0 {
		c.asked = joinState(raw[0])
	}
	if raw, err = c.read(keyEpochs); err != nil {
		return err
	}
	if raw == nil {
		if c.asked == joinDone {
			return damaged(keyEpochs, errors.New("it is missing, although this node was a member"))
		}
		return nil
	}
	if c.asked == joinAsked {
		if err := c.setAsked(joinDone); err != nil {
			return err
		}
	}
	s, err := epochs.Decode(raw)
	if err != nil {
		return damaged(keyEpochs, err)
	}
	l := s.Newest()
	if l.Cluster != c.cfg.Cluster {
		return fmt.Errorf("the data directory belongs to cluster %q and this node is set to cluster %q: change the cluster name or the data directory", l.Cluster, c.cfg.Cluster)
	}
	if c.vote == nil && l.Epoch == 1 {
		return damaged(keyVote, fmt.Errorf("it is missing although there is a layout"))
	}
	return c.adopt(s)
}

// readCache returns the records of a file that the node can do without.
func readCache[T any](c *Cluster, name string, decode func([]byte) ([]T, error)) ([]T, error) {
	raw, err := c.read(name)
	if err != nil || raw == nil {
		return nil, err
	}
	return decode(raw)
}

func (c *Cluster) loadPeers() {
	peers, err := readCache(c, keyPeers, decodePeers)
	if err != nil {
		c.log.Warn("the file of known peers is damaged, so this node finds them through its seeds; check the disk",
			"op", "load", "err", err)
		return
	}
	for _, p := range peers {
		// Once there is a layout its members are who to look for; strangers that left are forgotten here.
		known := c.layout == nil
		if !known {
			known = c.state.Member(p.ID)
		}
		if known && p.ID != c.cfg.Self {
			c.peers[p.ID] = &remote{peerRecord: p}
		}
	}
}

// savePeers writes the peers file. Losing it costs time only, so a failure is logged.
func (c *Cluster) savePeers() {
	c.mu.Lock()
	records := make([]peerRecord, 0, len(c.peers))
	for _, p := range c.peers {
		records = append(records, p.peerRecord)
	}
	c.mu.Unlock()
	if c.Silent() { // the process has forgotten its peers, and the next start must ask them again
		return
	}
	slices.SortFunc(records, func(a, b peerRecord) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.ID.Compare(b.ID)) })
	if err := errors.Join(c.cfg.State.Save(keyPeers, encodePeers(records)), c.cfg.State.Save(keyCapabilities, encodeCapabilities(records))); err != nil {
		c.log.Warn("cannot store the peers' addresses, so the next start depends on the seeds; check the disk", "op", "save", "err", err)
	}
}
