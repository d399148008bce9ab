package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// A data directory that was copied while its node ran, and is put back later, knows the node's latest start, and yet has lost
// what was acknowledged since. Frames of the storage's journal are numbered, so each node tells the others once a second which
// frame was last synced. A node that starts says which frame its store has found. A peer that was told of a later one refuses
// it for good: nobody can tell what else the copy lacks, or which keys were removed since whose old values it has.

// EndpointFrame tells which frame of the sender's journal is on its disk: a frameMessage.
const EndpointFrame = "layout.frame"

// maxFound bounds how many starts may pass without a peer that then still notices a copy.
const maxFound = 100

// tellAgain is after how long a peer is told the same frame again: a process that went back with its virtual machine takes it for told.
const tellAgain = 10 * time.Second

// framesWarnEvery is the least time between two warnings about a disk that refuses the peers' frames.
const framesWarnEvery = time.Minute

// Journal is what this node's store says of its journal.
type Journal struct {
	Found  uint64        // the last frame that was there when the store was opened
	Synced func() uint64 // the last frame that is on the disk now
	Add    func() error  // puts a frame on the disk; nil: votes and epochs leave none
}

// framed is the State of a node. A vote or an epoch leaves no frame in the journal by itself, so a copy of the directory from before it would
// pass as the latest one. So the node adds a frame.
type framed struct {
	State
	c *Cluster
}

// Save implements State. The frame comes in the background: a slow disk must not hold up the caller.
func (f framed) Save(name string, data []byte) error {
	if err := f.State.Save(name, data); err != nil {
		return err
	}
	switch j := f.c.journal.Load(); name {
	case keyRegister, keyPromise, keyHeard, keyEpochs:
		if j != nil && j.Add != nil {
			f.c.spawn(func() {
				if err := j.Add(); err != nil {
					f.c.log.Warn("cannot write a layout change to the journal, "+
						"so peers may not detect an older directory copy of this node; check the disk", "op", "save", "err", err)
				}
			})
		}
	}
	return nil
}

// toldFrames are what this node last told its peers, and what it had told before that.
type toldFrames struct{ before, latest uint64 }

// SetJournal has peers told of this node's journal. It is called once, before peers are connected to. After an error, the node must not serve:
// an older copy could add frames, and pass for the latest one at its next start.
func (c *Cluster) SetJournal(j Journal) error {
	c.epochMu.Lock() // held by others that set the hello
	defer c.epochMu.Unlock()
	if c.atStarts = append(c.atStarts, c.start, j.Found); len(c.atStarts) > 2*maxFound {
		c.atStarts = slices.Clone(c.atStarts[2:])
	}
	if err := c.cfg.State.Save(keyFound, encodeStarts(c.atStarts)); err != nil {
		return fmt.Errorf("storing what this start has found in the journal: %w", err)
	}
	c.journal.Store(&j)
	c.setHello()
	return nil
}

func (c *Cluster) loadFound() error {
	raw, err := c.read(keyFound)
	if err != nil || raw == nil {
		return err
	}
	if c.atStarts, err = decodeStarts(raw); err != nil {
		return damaged(keyFound, err)
	}
	return nil
}

type frameMessage struct {
	start uint64 // of the sender's process
	frame uint64
}

func (m *frameMessage) fields() []any { return []any{persistVersion, &m.start, &m.frame} }

func (m frameMessage) encode() []byte { return wire.Marshal(m.fields()...) }

func decodeFrame(b []byte) (m frameMessage, err error) {
	err = wire.UnmarshalFormats(b, m.fields())
	return m, err
}

// tellFrames tells live members of the last synced frame, if it is news to them, or some time has passed.
func (c *Cluster) tellFrames(ctx context.Context) {
	j := c.journal.Load()
	if j == nil || c.peersRPC == nil {
		return
	}
	m := frameMessage{c.start, j.Synced()}
	c.mu.Lock()
	c.before, c.latest = c.latest, m.frame
	starts := map[ring.NodeID]uint64{}
	for id, p := range c.peers {
		if p.alive && !p.sending && (p.sentFrame < m.frame || p.sentStart != p.Start || time.Since(p.sentAt) > tellAgain) && c.state.Member(id) {
			p.sending, starts[id] = true, p.Start
		}
	}
	c.mu.Unlock()
	for id, start := range starts {
		c.spawn(func() {
			ctx, cancel := context.WithTimeout(ctx, voteTimeout)
			defer cancel()
			b, err := c.peersRPC.Call(ctx, id, EndpointFrame, m.encode())
			if known, bad := decodeFrame(b); err == nil && bad == nil && known.frame > j.Synced() { // a virtual machine was put back, with its memory
				c.Refused(id, fmt.Sprintf("%s: this process had reported frame %d of its journal, which now ends before that; %s",
					RolledBack, known.frame, copyAdvice))
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if p := c.peers[id]; p != nil {
				p.sending = false
				if err == nil {
					p.sentFrame, p.sentStart, p.sentAt = m.frame, start, time.Now()
				}
			}
		})
	}
}

// KnownToAll returns nil if each other member has accepted this start, and knows how far this node's journal was a moment ago: it refuses an older
// copy of the directory then, also if it meets nobody else. The latest release does not listen to that.
func (c *Cluster) KnownToAll() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.layout == nil {
		return errNoLayout
	}
	for _, m := range c.layout.Members {
		p := c.peers[m.ID]
		if m.ID == c.cfg.Self || p != nil && p.heard && p.Capabilities&CapHoldRemovals == 0 {
			continue
		}
		if p == nil || p.sentStart != p.Start || p.sentFrame < c.before {
			return fmt.Errorf("%s has not confirmed this node's journal position", m.Name)
		}
	}
	return nil
}

func (c *Cluster) serveFrame(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	m, err := decodeFrame(body)
	if err != nil {
		return nil, err
	}
	last, err := c.accepted.noteFrame(from, m)
	if err != nil {
		return nil, err
	}
	return frameMessage{m.start, last}.encode(), nil
}

func (c *Cluster) saveFrames(urgent bool) {
	err := c.accepted.saveFrames(urgent)
	c.mu.Lock()
	news := err != nil && time.Since(c.framesWarned) >= framesWarnEvery
	if news {
		c.framesWarned = time.Now()
	}
	c.mu.Unlock()
	if news {
		c.log.Warn("cannot store how far the peers' journals are, so an older directory copy of a peer may go undetected; check the disk",
			"op", "save", "err", err)
	}
}
