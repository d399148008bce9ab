package node

import (
	"time"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/kv/strong"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/vclock"
)

// joinStrong builds the service for strong buckets, and registers its endpoints.
func (n *Node) joinStrong(now func() time.Time) {
	n.strong = strong.New(strong.Deps{
		Self: n.self(), Local: voter{local{n.store, n.gate}, n.cfg.Durability != config.DurabilityOS}, Peers: n.peers, View: n.cluster,
		Log: n.log, Now: now, Registry: n.registry,
		Outdated: func() bool { return len(n.cluster.Outdated(cluster.CapClockBallots)) > 0 },
	})
	n.onStop(n.strong.Close)
	for endpoint, h := range n.strong.Handlers() {
		n.transport.Handle(endpoint, n.withSettledClock(endpoint, h))
	}
	for endpoint, h := range n.strong.FastHandlers() {
		n.transport.HandleFast(endpoint, h)
	}
}

// voter is the store as strong buckets see it. A mark may be cleared at any time, so marks are read before and after the copy.
type voter struct {
	local  local
	fsyncs bool
}

// Get implements strong.Local.
func (v voter) Get(k replica.Key) (strong.Copy, error) {
	mark := v.local.mark(k)
	s, err := v.local.store.Get(k)
	return v.copyOf(k, s, mark), voteError(err)
}

// Recent implements strong.Local.
func (v voter) Recent(k replica.Key, known vclock.Digest) (strong.Copy, bool) {
	mark := v.local.mark(k)
	s, found := v.local.store.Recent(k, known, false)
	return v.copyOf(k, s, mark), found
}

// Merge implements strong.Local.
func (v voter) Merge(k replica.Key, o vclock.Object, how replica.MergeOptions, left time.Duration, done func(strong.Copy, error)) {
	if err := v.local.gate.Writable(); err != nil {
		done(strong.Copy{}, peer.WithCode(peer.CodeCorrupt, err))
		return
	}
	mark := v.local.mark(k)
	v.local.store.MergeAsync(k, o, how, left, func(ack storage.Ack, err error) {
		if err != nil {
			done(strong.Copy{Round: v.local.store.Round(k.Partition)}, voteError(err))
			return
		}
		c := v.copyOf(k, storage.Stored{Record: vclock.Record{Object: ack.Object}, Incomplete: ack.Incomplete, Round: ack.Round}, mark)
		c.Before = ack.Before
		done(c, nil)
	})
}

func (v voter) copyOf(k replica.Key, s storage.Stored, before replica.Mark) strong.Copy {
	mark := before | v.local.mark(k)
	return strong.Copy{
		Object: s.Record.Object, Digest: s.Digest, Round: s.Round,
		Damaged: s.Incomplete || mark&replica.MarkDamaged != 0, Filling: mark&replica.MarkFilling != 0, Unsynced: s.Unsettled || !v.fsyncs,
	}
}
