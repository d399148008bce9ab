package coordinator

import (
	"slices"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// noteRoom remembers whether a replica had room for a value. A delete is taken longer than values are, and hints have a
// limit of their own: they say nothing.
func (s *putShell) noteRoom(at destination, word string) {
	switch {
	case at.target != (ring.NodeID{}):
	case word == peer.WordFull:
		s.c.peers.Full.Add(at.node)
	case word == "" && !s.req.Write.Deleted:
		s.c.peers.Full.Remove(at.node)
	}
}

// noRoom reports that too few replicas have room for the write; nil: as far as this node knows, enough have.
// Deletes are taken longer than values, so they are always tried.
func (s *putShell) noRoom() error {
	if s.req.Write.Deleted || s.c.peers.Full.None() {
		return nil
	}
	core := putCore{groups: slices.Clone(s.core.groups)}
	full := make(map[ring.NodeID]bool)
	for g := range core.groups {
		core.groups[g].slots = slices.Clone(core.groups[g].slots)
		for _, slot := range core.groups[g].slots {
			id := slot.primary.node
			if _, asked := full[id]; !asked {
				full[id] = id != s.c.deps.Self && s.c.peers.Full.Has(id)
			}
		}
	}
	for id, is := range full {
		if is {
			core.addFailure(destination{node: id}, failure{word: peer.WordFull, detail: "it had no room a moment ago", certain: true})
		}
	}
	if !core.impossible() {
		return nil
	}
	return s.c.putError(s.op.epochs, &core, peer.CauseFull, peer.None, "too few replicas have room on their disks")
}
