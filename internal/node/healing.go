package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// ownCopy is this node's copy of its partitions, as anti-entropy and the senders of hints see it.
type ownCopy struct{ *storage.Store }

// Numbered implements antientropy.Replica.
func (c ownCopy) Numbered() int { return len(c.Store.Numbered()) }

// Keys implements antientropy.Replica.
func (c ownCopy) Keys(ctx context.Context, q antientropy.KeyQuery) ([]replica.KeyEntry, bool, error) {
	keys, next, more, err := c.Store.Keys(ctx, q.Partition, q.Leaf, q.After, q.Limit)
	for err == nil && len(keys) == 0 && more { // a page of the store may be empty before the end
		keys, next, more, err = c.Store.Keys(ctx, q.Partition, q.Leaf, next, q.Limit)
	}
	return keys, more, err
}

// Get implements antientropy.Replica.
func (c ownCopy) Get(k replica.Key) (replica.Copy, error) {
	s, err := c.Peek(k)
	if errors.Is(err, storage.ErrCorrupt) {
		return replica.Copy{Corrupt: true, Round: c.Round(k.Partition)}, nil
	}
	return replica.Copy{Object: s.Record.Object, Digest: s.Digest, Round: s.Round, Incomplete: s.Incomplete}, err
}

// Merge implements antientropy.Replica and hinted.Receiver.
func (c ownCopy) Merge(ctx context.Context, k replica.Key, o vclock.Object, opt replica.MergeOptions) error {
	opt.Cold = true
	_, err := c.Store.Merge(ctx, k, o, opt)
	return err
}

// MergeAll is Merge for many objects, as antientropy.Deps.MergeAll.
func (c ownCopy) MergeAll(ctx context.Context, merges []replica.Merge) []error {
	for i := range merges {
		merges[i].Cold = true
	}
	return c.Store.MergeAll(ctx, merges)
}

// healing is what the HTTP interface shows of handoff and anti-entropy.
type healing struct{ n *Node }

// Handoff implements admin.Healing.
func (h healing) Handoff() []admin.Handoff {
	// The worker looks about once a second; what the store holds is told as of now.
	held := make(map[ring.NodeID]replica.HintTarget)
	for _, t := range h.n.store.HintTargets() {
		held[t.ID] = t
	}
	var out []admin.Handoff
	for _, t := range h.n.handoff.Status().Targets {
		x := admin.Handoff{
			Target: t.Target, State: t.State, Hints: int64(held[t.Target].Hints), Bytes: held[t.Target].Bytes, Age: t.Age,
			BytesPerS: float64(t.Rate), Dropped: t.Dropped, Replayed: t.Replayed, LastError: t.LastError,
		}
		delete(held, t.Target)
		out = append(out, x)
	}
	for _, t := range held {
		out = append(out, admin.Handoff{Target: t.ID, State: "new", Hints: int64(t.Hints), Bytes: t.Bytes})
	}
	return out
}

// Behind implements admin.Healing.
func (h healing) Behind() []ring.NodeID { return h.n.syncer.Behind() }

// RegionLags implements admin.Healing.
func (h healing) RegionLags() (out []admin.RegionLag) {
	for _, l := range h.n.syncer.RegionLags() {
		lag := admin.RegionLag{Region: l.Region}
		if l.Known {
			lag.Seconds = new(float64(l.Lag.Milliseconds()+1) / 1000)
		}
		if !l.Peer.IsZero() {
			lag.Peer = h.n.view().Name(l.Peer)
		}
		out = append(out, lag)
	}
	return out
}

// Digests implements admin.Healing.
func (h healing) Digests() (map[int][16]byte, bool) {
	r := h.n.cluster.Ring()
	if r == nil {
		return nil, false
	}
	out := make(map[int][16]byte)
	for _, p := range r.Owned(h.n.self()) {
		sum, ready := h.n.store.Root(p)
		if !ready {
			return nil, false
		}
		out[p] = sum
	}
	return out, true
}

// Repair implements admin.Healing.
func (h healing) Repair() admin.Repair {
	s := h.n.syncer.Status()
	p := s.Repair
	if p.State == antientropy.RepairRunning { // a sick member answers, so the repair itself does not list it
		for _, id := range append(h.n.livePeers(), h.n.self()) {
			if h.n.peers.Sick(id) && !slices.Contains(p.Waiting, id) {
				p.Waiting = append(p.Waiting, id)
			}
		}
	}
	return admin.Repair{
		State: string(p.State), Started: p.Started, Finished: p.Finished, Done: p.Done, Total: p.Total,
		Compared: p.Moved.Compared, Sent: p.Moved.Sent, Received: p.Moved.Received, Bytes: p.Moved.BytesIn + p.Moved.BytesOut,
		Unrepaired: p.Unrepaired, Remaining: p.ETA, LastError: p.LastError, Waiting: p.Waiting,
		Marked: s.Marked, NotReady: s.NotReady, Scrubbed: s.Scrub.Partitions, ScrubDifferences: s.Scrub.Differences,
	}
}

// StartRepair implements admin.Healing.
func (h healing) StartRepair(partition *int) error {
	f := antientropy.Filter{}
	if partition != nil {
		f.Partitions = []int{*partition}
	}
	_, err := h.n.syncer.Repair(f)
	if errors.Is(err, antientropy.ErrNotPrimary) {
		return fmt.Errorf("partition %d: %w", *partition, admin.ErrNotPrimary)
	}
	return err
}
