package coordinator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// promises is a random schedule of clients, faults and an eager reaper.
type promises struct {
	*world
	random  *rand.Rand // of the goroutine that plays the schedule
	history checker.History
	began   time.Time
	over    atomic.Bool
	clients sync.WaitGroup

	lww    bool
	blind  bool // some deletes have no context: that excuses much
	decays bool // a copy of each key becomes unreadable, and disks are full for a while
	apart  bool // clocks differ by hours; then no request has an Idempotency-Key
	joins  bool // a sixth node does
	r, w   int  // of strict requests
	rounds uint64

	damaged map[string]bool // keys of which a copy has been
}

// In k0 no request has an Idempotency-Key, so that its tombstones are reaped at once. Of both keys, the sixth node becomes an owner when it joins.
var promisedKeys = []string{"k0", "k2"}

// What clients are told in random schedules keeps the promises of docs/consistency.md, as package checker judges them. DUNLIN_SCHEDULES says how
// many schedules are played, DUNLIN_SEED which is the first.
func TestPromises(t *testing.T) {
	first, usual := tier.Seed(), uint64(tier.Share(64))
	for seed := first; seed < first+number(t, "DUNLIN_SCHEDULES", usual) && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			p := newPromises(t, seed)
			defer p.close()
			p.play()
			for _, v := range p.history.Judge() {
				if p.decays && v.Rule == checker.Vanished {
					continue // one replica had it, of a write that was not acknowledged
				}
				t.Errorf("seed %d: %v", seed, v)
			}
			if t.Failed() {
				t.Log(p.events())
			}
		})
	}
}

func newPromises(t *testing.T, seed uint64) *promises {
	p := &promises{
		world: newWorld(t, 6), random: rand.New(rand.NewPCG(seed, 0)), began: time.Now(),
		lww: seed%4 == 3, blind: seed%4 == 2, r: 1 + int(seed%3), w: 3 - int(seed%3), joins: seed/8%2 == 1,
		damaged: map[string]bool{},
	}
	p.decays = seed/16%2 == 1
	p.history.Options = checker.Options{N: 3, Skew: []time.Duration{time.Second, time.Minute}[seed/4%2]}
	if p.lww {
		p.history.Options.LWW = []string{"b"}
	}
	p.apart = !p.lww && seed/32%2 == 1
	p.know(p.live(1, p.ringOf(1, 0, 1, 2, 3, 4)))
	for _, n := range p.nodes {
		n.commit = time.Millisecond // so that not all is at once
		if p.lww {
			n.ahead = upTo(p.random, p.history.Options.Skew)
		} else if p.apart {
			n.ahead = upTo(p.random, 6*time.Hour)
		}
	}
	dice := rand.New(rand.NewPCG(seed, 1)) // under the world's lock
	p.setFault(func(int, int, string) *fault {
		switch x := dice.IntN(40); {
		case x < 12:
			return &fault{Delay: upTo(dice, 3*time.Second)}
		case x < 14:
			return &fault{Lost: true}
		case x < 15:
			return &fault{Broken: true}
		}
		return &fault{Delay: upTo(dice, 2*time.Millisecond)}
	})
	for i := range 3 {
		c := &client{promises: p, id: i, random: rand.New(rand.NewPCG(seed, uint64(2+i))), seen: map[string]seen{}}
		p.clients.Go(c.run)
	}
	return p
}

func upTo(r *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(most)))
}

func (p *promises) since() time.Duration { return time.Since(p.began) }

// play lets a minute pass, and then all that was under way arrive.
func (p *promises) play() {
	for step := range 300 {
		time.Sleep(upTo(p.random, 400*time.Millisecond))
		if p.joins {
			p.join(step)
		}
		n, key := p.nodes[p.random.IntN(len(p.nodes))], promisedKeys[p.random.IntN(len(promisedKeys))]
		switch x := p.random.IntN(30); {
		case x == 0 && len(p.alive()) > 2:
			p.setDown(n, true)
			p.history.Note(p.since(), "node %d is judged down", n.index)
		case x < 5:
			p.setDown(n, false)
		case x < 15:
			if p.decays && step > 30 && x%2 == 1 {
				p.damage(key)
				n.fill(x == 5)
			}
			p.reap(key)
		case x < 20:
			p.send(n, p.nodes[p.random.IntN(len(p.nodes))], key)
		default:
			p.replay(n, key)
		}
	}
	p.over.Store(true)
	p.clients.Wait()
	p.setFault(nil)
	for _, n := range p.nodes {
		p.setDown(n, false)
		n.fill(false)
	}
	time.Sleep(time.Minute)
	p.history.Final.Keys = map[string]checker.FinalKey{}
	for _, key := range promisedKeys {
		p.end(key)
	}
}

func (p *promises) alive() (out []*testNode) {
	for _, n := range p.nodes {
		if n.Alive(n.id) {
			out = append(out, n)
		}
	}
	return out
}

// send brings what one primary has of a key to another one, some time later.
func (p *promises) send(from, to *testNode, key string) {
	k := from.key(key)
	has, _ := from.Get(k)
	late := upTo(p.random, 3*time.Second)
	p.net.Go(func() {
		time.Sleep(late)
		p.bring(to, k, has.Object, has.Round)
	})
}

// bring merges an object into a node's copy, if the node has one and is in no later round.
func (p *promises) bring(to *testNode, k replica.Key, o vclock.Object, round uint64) bool {
	if !to.Epochs().Holds(k.Partition, to.id) {
		return false
	}
	_, err := to.Merge(context.Background(), k, o, replica.MergeOptions{Round: round})
	return err == nil
}

// replay brings a node the hints for it, some time later.
func (p *promises) replay(to *testNode, key string) {
	k := to.key(key)
	for _, from := range p.alive() {
		from.mu.Lock()
		hint, found := from.hints[to.id][k]
		round := from.rounds[k.Partition]
		from.mu.Unlock()
		if !found || !to.Alive(to.id) {
			continue
		}
		late := upTo(p.random, 2*time.Second)
		p.net.Go(func() {
			time.Sleep(late)
			if !p.bring(to, k, hint, round) {
				return
			}
			from.mu.Lock()
			defer from.mu.Unlock()
			if hint.Covers(from.hints[to.id][k]) {
				delete(from.hints[to.id], k)
			}
		})
	}
}

// reap removes a key as internal/reaper does: all nodes say twice that its primaries hold the same tombstones and nobody anything else, the
// second time in the step that takes them into a new round.
func (p *promises) reap(key string) {
	own := p.owners(key)
	k := own[0].key(key)
	dead, _ := own[0].Get(k)
	if !reapable(dead.Object) || own[0].Epochs().Changing() {
		return
	}
	p.rounds++
	for _, enter := range []bool{false, true} {
		confirmed := true
		for _, n := range p.nodes {
			time.Sleep(upTo(p.random, 50*time.Millisecond))
			n.mu.Lock()
			want := vclock.Digest{}
			if slices.Contains(own, n) {
				want = dead.Digest
			}
			confirmed = confirmed && n.copyOf(k).Digest == want && !n.hasHint(k) && !n.corrupt[k] && !n.incomplete[k]
			if enter {
				n.rounds[k.Partition] = p.rounds
			}
			n.mu.Unlock()
		}
		if !confirmed {
			return
		}
	}
	p.history.Note(p.since(), "%s is reaped", key)
	for _, n := range own {
		time.Sleep(upTo(p.random, 50*time.Millisecond))
		n.mu.Lock()
		if n.copyOf(k).Digest == dead.Digest && !n.incomplete[k] {
			delete(n.records, k)
		}
		n.mu.Unlock()
	}
}

// reapable reports whether a key was deleted, and no request that it knows can come again.
func reapable(o vclock.Object) bool {
	return !o.IsZero() && allDeleted(o) && len(o.Retired) == 0 &&
		!slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return s.ID.Client })
}

func (n *testNode) hasHint(k replica.Key) bool {
	for _, hints := range n.hints {
		if _, has := hints[k]; has {
			return true
		}
	}
	return false
}

// end reads a key from all that is left.
func (p *promises) end(key string) {
	k, all := p.nodes[0].key(key), vclock.Object{}
	for _, n := range p.nodes {
		n.mu.Lock()
		all = vclock.Merge(all, n.records[k].Object)
		for _, hints := range n.hints {
			all = vclock.Merge(all, hints[k])
		}
		n.mu.Unlock()
	}
	var last checker.FinalKey
	last.Values, last.Dots = shown(all.Answer(p.nodes[0].now().UnixMilli(), p.lww))
	p.history.Final.Keys[checker.KeyName("b", key)] = last
}

func shown(a vclock.Answer) (values, dots []string) {
	for _, s := range a.Live {
		values, dots = append(values, string(s.Value)), append(dots, fmt.Sprint(s.Dot))
	}
	return values, dots
}

// events is what happened, in order.
func (p *promises) events() (text string) {
	type event struct {
		at   time.Duration
		text string
	}
	var all []event
	for _, o := range p.history.Operations {
		all = append(all, event{o.End, fmt.Sprint(o, o.Dots)})
	}
	for _, n := range p.history.Notes {
		all = append(all, event{n.At, n.Text})
	}
	slices.SortStableFunc(all, func(a, b event) int { return int(a.at - b.at) })
	for _, e := range all {
		text += fmt.Sprintf("%v %s\n", e.at.Round(time.Millisecond), e.text)
	}
	return text
}

func number(t *testing.T, name string, usual uint64) uint64 {
	s := os.Getenv(name)
	if s == "" {
		return usual
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
