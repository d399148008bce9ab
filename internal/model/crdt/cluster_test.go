package crdt

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

const (
	primaries = 3
	members   = 5 // the last two are fallbacks
	ownCopy   = -1
)

// place is a primary's copy, or a fallback's hint for a target.
type place struct{ node, target int }

var (
	copies = []place{{0, ownCopy}, {1, ownCopy}, {2, ownCopy}}
	hints  = []place{{3, 0}, {3, 1}, {4, 1}, {4, 2}}
	places = slices.Concat(copies, hints)
)

type node struct {
	incarnation uint64
	hlc         *vclock.HLC
	memory      *Memory
	skew        int64
	round       uint64
	side        int
}

// frame is an object on its way: a write, a repair, an exchange or a hint.
type frame struct {
	from   int
	to     place
	object vclock.Object
	round  uint64
	then   func() // called when it is stored
}

// look is what a coordinator has read.
type look struct {
	object vclock.Object
	round  uint64
}

// cluster is the replicas of one key: three primaries and two fallbacks. It mints, merges and prunes with the real vclock.
type cluster struct {
	*rand.Rand
	kind    Type
	keep    int // receipts of each node
	voids   int // of each node
	now     int64
	nodes   [members]node
	records map[place]vclock.Record
	frames  []frame
	reaper  reaper
	stored  func(vclock.Object) // called with every object that a disk takes
	count   map[string]int
}

// violation ends a run.
type violation string

func fail(format string, args ...any) { panic(violation(fmt.Sprintf(format, args...))) }

func newCluster(seed uint64, kind Type, count map[string]int) *cluster {
	c := &cluster{
		Rand: rand.New(rand.NewPCG(seed, 1)), kind: kind, keep: keptReceipts, voids: keptReceipts, now: 1_790_000_000_000, count: count,
		records: map[place]vclock.Record{}, stored: func(vclock.Object) {},
	}
	for i := range c.nodes {
		c.restart(i)
	}
	return c
}

func pick[T any](c *cluster, of []T) T { return of[c.IntN(len(of))] }

func (c *cluster) chance(percent int) bool { return c.IntN(100) < percent }

func (c *cluster) clock(n int) int64 { return c.now + c.nodes[n].skew }

// restart loses what a node has in memory. Its next writes begin new actors.
func (c *cluster) restart(n int) {
	c.nodes[n].incarnation, c.nodes[n].hlc, c.nodes[n].memory = c.Uint64()|1, new(vclock.HLC), new(Memory)
	c.count["restarts"]++
}

func (c *cluster) minter(n int) vclock.Minter {
	stamp := c.nodes[n].hlc.Next(c.clock(n))
	return vclock.Minter{
		Node: [16]byte{byte(n + 1)}, Incarnation: c.nodes[n].incarnation, Now: c.clock(n), Stamp: stamp, Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { return vclock.Birth{Millis: uint64(stamp.Millis()), Rand: c.Uint64()} },
	}
}

func (c *cluster) requestID() (id vclock.WriteID) {
	binary.BigEndian.PutUint64(id.Key[:], c.Uint64())
	id.Client = true
	return id
}

// read merges copies, and carries the earliest of their rounds.
func (c *cluster) read(from ...place) look {
	l := look{round: ^uint64(0)}
	for _, p := range from {
		l.object, l.round = vclock.Merge(l.object, c.records[p].Object), min(l.round, c.nodes[p.node].round)
	}
	return l
}

// absorbed is the record at a place with the look in it. ok is false if the look is refused.
func (c *cluster) absorbed(at place, l look) (r vclock.Record, ok bool) {
	if l.round < c.nodes[at.node].round {
		c.count["looks refused"]++
		return r, false
	}
	return c.records[at].Absorb(l.object), true
}

// apply is the step of the storage loop. The caller stores the record.
func (c *cluster) apply(at place, cur vclock.Record, change request) (vclock.Minted, error) {
	m, err := apply(c.minter(at.node), cur, change.write(), retention{c.nodes[at.node].memory, c.keep, c.voids})
	switch {
	case m.Existing:
		c.count["retries recognised"]++
	case err == nil:
		c.count["writes"]++
		c.nodes[at.node].memory.Remember(change.write(), m.Record.Object)
	}
	return m, err
}

func (c *cluster) store(at place, r vclock.Record) {
	c.records[at] = r
	c.stored(r.Object)
}

func (c *cluster) send(from int, to place, o vclock.Object) {
	c.frames = append(c.frames, frame{from: from, to: to, object: o, round: c.nodes[from].round})
}

// deliver merges a frame, unless it is of an earlier round.
func (c *cluster) deliver(f frame) bool {
	if f.round < c.nodes[f.to.node].round {
		return false
	}
	c.store(f.to, c.records[f.to].Absorb(f.object))
	if f.then != nil {
		f.then()
	}
	return true
}

// handOver delivers a hint and deletes it. The hint's actor ends with it.
func (c *cluster) handOver(h place) {
	r := c.records[h]
	if r.IsZero() || !c.deliver(frame{to: place{h.target, ownCopy}, object: r.Object, round: c.nodes[h.node].round}) {
		return
	}
	c.send(h.node, place{h.target, ownCopy}, r.Object) // it may come again
	delete(c.records, h)
}

// settle delivers all hints and makes the primaries equal. Frames stay on their way.
func (c *cluster) settle() {
	c.reaper.abandon(c)
	for _, h := range hints {
		c.handOver(h)
	}
	for range 2 {
		for i, p := range copies {
			c.store(p, c.records[p].Absorb(c.records[copies[(i+1)%primaries]].Object))
		}
	}
	for _, p := range copies {
		if digest(c.records[p].Object) != digest(c.records[copies[0]].Object) {
			fail("the replicas do not become equal")
		}
	}
}

func digest(o vclock.Object) vclock.Digest { return o.Digest("b", "k") }

// reaper follows internal/reaper/DESIGN.md and internal/storage/reap.go. Members enter a round one by one, and primaries prune or
// remove one by one, at any later time and any number of times. It prunes from one spare birth on, not from twelve.
type reaper struct {
	object  vclock.Object // of the open round
	round   uint64
	waiting []int // members that have not entered it
	struck  bool
	decided []vclock.Object
	pruned  map[vclock.Actor]bool
}

func lasts(o vclock.Object) bool {
	return slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted && s.Expiry == 0 })
}

func candidate(o vclock.Object, now int64) bool {
	if lasts(o) {
		return len(o.Pruned().Context) < len(o.Context) && !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool {
			return s.Stamp.Millis() > now-1000 || s.Expiry != 0
		})
	}
	hour := now - vclock.RetryWindow.Milliseconds()
	return !o.IsZero() && !slices.ContainsFunc(o.Retired, func(r vclock.Retired) bool { return r.At > hour }) &&
		!slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool {
			return s.Live(now) || s.Stamp.Millis() > now-60_000 || s.ID.Client && max(s.Stamp.Millis(), s.Expiry) > hour
		})
}

// open begins a round, if the driver's copy is a candidate.
func (r *reaper) open(c *cluster) {
	if o := c.records[copies[0]].Object; len(r.waiting) == 0 && candidate(o, c.clock(0)) {
		r.object, r.round, r.waiting, r.struck = o, r.round+1, c.Perm(members), false
	}
}

// enter takes one member into the round, with its statement.
func (r *reaper) enter(c *cluster) {
	if len(r.waiting) == 0 {
		return
	}
	n := r.waiting[0]
	r.waiting, c.nodes[n].round = r.waiting[1:], r.round
	for _, p := range places {
		switch have := c.records[p]; {
		case p.node != n:
		case p.target != ownCopy:
			r.struck = r.struck || !have.IsZero()
		default:
			r.struck = r.struck || digest(have.Object) != digest(r.object) || lasts(r.object) && prunesOwn(have)
		}
	}
	if len(r.waiting) > 0 || r.struck {
		return
	}
	r.decided = append(r.decided, r.object)
	if r.pruned == nil {
		r.pruned = map[vclock.Actor]bool{}
	}
	left := r.object.Pruned().Context
	for _, d := range r.object.Context {
		if lasts(r.object) && !left.Covers(d) {
			r.pruned[d.Actor] = true
		}
	}
}

func prunesOwn(r vclock.Record) bool {
	return r.Pruned().Context.Counter(r.Own.Actor) != r.Context.Counter(r.Own.Actor)
}

func (r *reaper) abandon(c *cluster) {
	for r.struck = true; len(r.waiting) > 0; {
		r.enter(c)
	}
}

// remove prunes or removes a copy that is still exactly what a round has decided.
func (r *reaper) remove(c *cluster, p place, o vclock.Object) {
	switch have := c.records[p]; {
	case digest(have.Object) != digest(o):
	case !lasts(o):
		delete(c.records, p)
		c.count["records removed"]++
	case !prunesOwn(have):
		c.records[p] = vclock.Record{Object: have.Pruned(), Own: have.Own}
		c.count["records pruned"]++
	}
}

// rest lets the key rest with all members up. The round reaches each primary with the given chance.
func (c *cluster) rest(millis int64, percent int) {
	c.settle()
	c.now += millis
	r, before := &c.reaper, len(c.reaper.decided)
	for r.open(c); len(r.waiting) > 0; {
		r.enter(c)
	}
	for _, p := range copies {
		if len(r.decided) > before && c.chance(percent) {
			r.remove(c, p, r.decided[before])
		}
	}
}
