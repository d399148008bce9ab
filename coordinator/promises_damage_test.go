package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

// damage makes one copy of a key unreadable, once: what two replicas acknowledged is lost with two copies. Its node heals the copy as package
// antientropy does.
func (p *promises) damage(key string) {
	n := p.owners(key)[p.random.IntN(3)]
	k := n.key(key)
	n.mu.Lock()
	found := !p.damaged[key] && !n.records[k].IsZero()
	if found {
		p.damaged[key], n.corrupt[k], n.records[k] = true, true, vclock.Record{}
	}
	n.mu.Unlock()
	if !found {
		return
	}
	p.history.Note(p.since(), "node %d cannot read %s any more", n.index, key)
	late := upTo(p.random, 3*time.Second)
	p.net.Go(func() {
		for time.Sleep(late); n.damagedCopy(k); time.Sleep(late/4 + time.Millisecond) {
			if !n.Epochs().Holds(n.Epochs().Partition(k.Bucket, k.Key), n.id) {
				n.mu.Lock()
				delete(n.corrupt, k)
				delete(n.incomplete, k)
				n.mu.Unlock()
				return
			}
			if err := p.healFromOthers(n, k, late/8); err == nil {
				p.history.Note(p.since(), "node %d has healed %s", n.index, key)
			}
		}
	})
}

// fill has a node's disk take nothing more, or something again.
func (n *testNode) fill(full bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.full = nil; full {
		n.full = replica.ErrFull
	}
}

func (n *testNode) damagedCopy(k replica.Key) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.corrupt[k] || n.incomplete[k]
}

// healFromOthers merges what all other primaries hold into a node's copy. Between any two steps some time passes.
func (p *promises) healFromOthers(n *testNode, k replica.Key, pause time.Duration) error {
	r := n.Epochs().Reading()
	n.mu.Lock()
	merged, round := vclock.Object{}, n.rounds[k.Partition]
	n.mu.Unlock()
	for _, id := range r.Primaries(r.Partition(k.Bucket, k.Key)) {
		if id == n.id {
			continue
		}
		time.Sleep(pause)
		got, err := p.nodes[id[0]-1].Get(k)
		if err != nil || !n.Alive(id) || !n.Alive(n.id) {
			return errors.New("a primary does not answer")
		}
		merged, round = vclock.Merge(merged, got.Object), min(round, got.Round)
	}
	time.Sleep(pause)
	_, err := n.Merge(context.Background(), k, merged, replica.MergeOptions{Heal: true, Round: round})
	return err
}
