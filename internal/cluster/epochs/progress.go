package epochs

import (
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// Progress is how far a member has come with the epochs. Its numbers only grow, so a report may be late, repeated or second-hand.
type Progress struct {
	Ack     uint64 // the member coordinates no write that ignores this epoch
	Sync    uint64 // it holds everything that it owns in this epoch
	SyncAck uint64 // it knows that all members have reported Sync for this epoch, and its reads use the epoch
}

// A Step selects one number of a Progress: Ack, Sync or SyncAck.
type Step func(Progress) uint64

// Ack is the first Step of a change.
func Ack(p Progress) uint64 { return p.Ack }

// Sync is the second Step of a change.
func Sync(p Progress) uint64 { return p.Sync }

// SyncAck is the last Step of a change.
func SyncAck(p Progress) uint64 { return p.SyncAck }

// Table holds the progress of each member.
type Table map[ring.NodeID]Progress

// Clone returns a copy, which is never nil.
func (t Table) Clone() Table {
	if t == nil {
		return Table{}
	}
	return maps.Clone(t)
}

// Merge raises each number of t to that of o.
func (t Table) Merge(o Table) {
	for id, p := range o {
		t.Raise(id, p)
	}
}

// Raise raises each number of one member to that of p.
func (t Table) Raise(id ring.NodeID, p Progress) {
	old := t[id]
	if now := (Progress{max(old.Ack, p.Ack), max(old.Sync, p.Sync), max(old.SyncAck, p.SyncAck)}); now != old {
		t[id] = now
	}
}

// Reached returns the newest live epoch for which all of WaitedFor have taken a step, or 0.
func (s State) Reached(step Step) uint64 {
	least := s.Newest().Epoch
	for _, id := range s.WaitedFor() {
		least = min(least, step(s.Table[id]))
	}
	return s.upTo(least)
}

// Behind lists those of WaitedFor that have not taken a step for the newest epoch.
func (s State) Behind(step Step) (out []ring.NodeID) {
	for _, id := range s.WaitedFor() {
		if step(s.Table[id]) < s.Newest().Epoch {
			out = append(out, id)
		}
	}
	return out
}

// Local is what a member knows of its own work. The functions are called only when a step depends on them.
type Local struct {
	Self ring.NodeID
	// Drained reports whether all writes that began before the newest epoch have ended.
	Drained func() bool
	// Settled says that the member's transfers already treat the newest epoch as settled.
	Settled bool
	// Complete reports whether the member holds everything that it owns in the newest epoch.
	Complete func() bool
}

// Own returns the progress that a member may report now.
func (s State) Own(local Local) Progress {
	p := s.Table[local.Self]
	newest := s.Newest().Epoch
	if p.Ack < newest && local.Drained() {
		p.Ack = newest
	}
	if p.Sync < newest && local.Settled && local.Complete() {
		p.Sync = newest
	}
	// After a crash the member may have to be filled again. The old owners drop nothing before it reports SyncAck.
	if p.SyncAck < newest && s.allSynced(local.Self, p) && local.Complete() {
		p.SyncAck = newest
	}
	return p
}

// allSynced reports whether all members hold their part of the newest epoch; own is the progress of self. Only a Sync for
// exactly that epoch counts: a member that knows a later epoch may never have held its part of this one.
func (s State) allSynced(self ring.NodeID, own Progress) bool {
	return !slices.ContainsFunc(s.WaitedFor(), func(id ring.NodeID) bool {
		p := s.Table[id]
		if id == self {
			p = own
		}
		return p.Sync != s.Newest().Epoch
	})
}

// EndedBefore returns the epoch before which the node self may end all epochs. peerBase is the oldest live epoch of a peer.
//
// Older epochs end when all members have reported SyncAck, or when a peer has ended them, which proves the same. A leaving
// member relies on a peer only: if it ended them first, it could be stopped before the others have its last report. The
// reports count only once the newest epoch has settled. A primary that has not heard of a removal still answers the removed
// member, whose reads may use an older epoch.
func (s State) EndedBefore(self ring.NodeID, peerBase uint64) uint64 {
	base := s.upTo(peerBase)
	if _, stays := s.Newest().Member(self); stays && s.Settled == s.Newest().Epoch {
		base = max(base, s.Reached(SyncAck))
	}
	return base
}
