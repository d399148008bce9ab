package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/workload"
	"github.com/dunlindb/dunlin/ring"
)

// overlap makes several changes of the members, each before the one before has ended. It looks at keys of three owners, of whom one
// has missed what the two others acknowledged, and keeps these apart for as long as the members change.
func (s *strike) overlap() {
	o := s.overlapping()
	if o == nil {
		return
	}
	s.w.count(s.name, "%s misses what %s and %s have", o.misses.name, o.holds.name, o.goes.name)
	o.apart([]*member{o.misses}, o.holds, o.goes)
	time.Sleep(time.Second)
	o.write(24)
	for _, change := range [][]func(){
		{o.joinUnfilled, o.drop},
		{o.joinUnfilled, o.drop},
		{o.joinUnfilled, o.cancel, o.weigh},
		{o.joinUnfilled, o.leave},
		{o.weigh, o.leave, o.weigh},
		{o.widen, o.narrow, o.weigh, o.widen},
	}[o.r.IntN(6)] {
		change()
		o.wait(20 * time.Second)
		o.read()
	}
	ended := s.w.soon(time.Minute, func() bool {
		t := s.w.base(o.via)
		return t != nil && len(t.live) == 1
	})
	s.w.note("%s: ended %v", s.name, ended)
	o.read()
	o.heal()
	time.Sleep(10 * time.Second)
}

// overlapping is the state of an overlap.
type overlapping struct {
	*strike
	r                   *rand.Rand
	misses, holds, goes *member // the owners of the keys
	via                 *member // is asked for the changes, and owns none of them
	joins, joined       *member // the machine that is to join; the same, when it has
	suits               func(key string) bool
	keys                []string
	heal                func()
}

// overlapping looks for partitions of three members of which one, if a machine joins and that one and another one are lost, is no
// owner any more. Only it holds the writes then.
func (s *strike) overlapping() *overlapping {
	in := s.serving()
	i := slices.IndexFunc(s.order, func(m *member) bool { return m.is(spare) })
	if len(in) < 6 || i < 0 {
		return nil
	}
	t, joins := s.w.base(in[0]), s.order[i]
	if t == nil || len(t.live) > 1 {
		return nil
	}
	now, err := s.w.layout(in[0], t)
	if err != nil {
		return nil
	}
	first, n := t.of(bucketSiblings)
	found := map[[3]*member][]int{}
	var best [3]*member
	for _, goes := range in {
		after, err := now.Next(ring.Change{Join: []ring.Member{{ID: joins.nodeID(), Name: joins.name, Zone: joins.zone, Weight: 1}}})
		if err == nil {
			after, err = after.Next(ring.Change{Remove: []ring.NodeID{joins.nodeID()}})
		}
		if err == nil {
			after, err = after.Next(ring.Change{Remove: []ring.NodeID{goes.nodeID()}})
		}
		if err != nil {
			return nil
		}
		later, err := ring.New(after, after.N)
		if err != nil {
			return nil
		}
		for p := first; p < first+n; p++ {
			for _, holds := range in {
				for _, misses := range in {
					ids := t.ids(p)
					if holds == goes || holds == misses || goes == misses || later.IsPrimary(p, holds.nodeID()) || !later.IsPrimary(p, misses.nodeID()) ||
						!slices.Contains(ids, holds.id()) || !slices.Contains(ids, misses.id()) || !slices.Contains(ids, goes.id()) {
						continue
					}
					three := [3]*member{misses, holds, goes}
					if found[three] = append(found[three], p); len(found[three]) > len(found[best]) {
						best = three
					}
				}
			}
		}
	}
	i = slices.IndexFunc(in, func(m *member) bool { return !slices.Contains(best[:], m) })
	if best[0] == nil || i < 0 {
		return nil
	}
	return &overlapping{
		strike: s, r: rand.New(rand.NewPCG(s.w.plan.Seed, uint64(s.dice[0]*(1<<50)))), heal: func() {},
		via: in[i], misses: best[0], holds: best[1], goes: best[2], joins: joins,
		suits: func(key string) bool { return slices.Contains(found[best], t.partition(bucketSiblings, key)) },
	}
}

// layout is the layout that a table shows, from which later ones can be computed.
func (w *world) layout(via *member, t *table) (ring.Layout, error) {
	l := ring.Layout{Epoch: t.Epoch, Cluster: "sim", ClusterID: [16]byte{1}, Partitions: t.Partitions, N: 3}
	all, err := w.membersBy(via)
	for _, x := range all {
		if id, err := ring.ParseNodeID(x.ID); err == nil && x.State == "member" {
			l.Members = append(l.Members, ring.Member{ID: id, Name: x.Name, Weight: x.Weight})
		}
	}
	for _, b := range t.Buckets {
		l.Buckets = append(l.Buckets, ring.BucketN{Bucket: b.Bucket, N: len(t.Owners[b.First])})
	}
	for p := range t.Owners {
		ids := t.ids(p)
		slices.Sort(ids)
		for _, x := range ids {
			id, _ := ring.ParseNodeID(x)
			l.Primaries = append(l.Primaries, id)
		}
	}
	return l, err
}

func (o *overlapping) wait(most time.Duration) { time.Sleep(time.Duration(o.r.Int64N(int64(most)))) }

// apart keeps some members, and no others, from reaching these, besides those that have missed the writes.
func (o *overlapping) apart(from []*member, ms ...*member) {
	var ls []link
	cut := func(a, b *member) { ls = append(ls, link{a.name, b.name}, link{b.name, a.name}) }
	cut(o.misses, o.holds)
	cut(o.misses, o.goes)
	for _, a := range from {
		for _, b := range ms {
			if a != b && a != nil {
				cut(a, b)
			}
		}
	}
	still := o.w.cutStreams(ls...)
	o.heal()
	o.heal = still
}

func (o *overlapping) write(n int) {
	for range n {
		o.keys = append(o.keys, o.w.workload.Guest().Key(bucketSiblings, o.suits))
	}
	acked := o.w.writeAll(workload.Wish{At: o.holds.asNode(), Strict: true, Timeout: time.Second}, o.keys)
	o.w.note("%s: %d of %d keys written", o.name, acked, n)
}

// read reads the keys, each by any member.
func (o *overlapping) read() {
	var all sync.WaitGroup
	for _, key := range o.keys {
		in := o.serving()
		at := in[o.r.IntN(len(in))].asNode()
		all.Go(func() {
			o.w.workload.Guest().Read(workload.Wish{At: at, Bucket: bucketSiblings, Key: key, Strict: true})
		})
	}
	all.Wait()
}

// joinUnfilled lets a new member in that does not reach the owners, from whom it would have to copy.
func (o *overlapping) joinUnfilled() {
	if m := o.joins; m.enlist() {
		m.set(func() { m.weight = 1 })
		o.apart([]*member{m}, o.misses, o.holds, o.goes)
		o.w.breach(m.start(false))
		m.release()
		o.joined = m
		in := o.w.soon(30*time.Second, func() bool { return o.w.base(m) != nil })
		o.w.note("%s: %s joins, in %v", o.name, m.name, in)
	}
}

// drop loses the last one that has joined, which holds nothing yet, and one of the two that hold the writes. The other one of them
// reaches only a part of the members meanwhile.
func (o *overlapping) drop() {
	if o.w.plan.Strong { // two lost members are a majority of some strong keys, so their removal would be refused
		o.leave()
		return
	}
	if o.joined == nil || !o.w.maySpare(o.via, false) || !o.w.countLoss() {
		return
	}
	gone := []*member{o.joined, o.goes}
	var rest []*member
	for _, m := range o.serving() {
		if m != o.via && m != o.misses && m != o.holds && !slices.Contains(gone, m) {
			rest = append(rest, m)
		}
	}
	for _, m := range gone {
		o.stopForGood(m)
	}
	o.apart([]*member{o.holds}, rest...)
	time.Sleep(30 * time.Second)
	for _, m := range gone {
		o.forget(m)
	}
	o.joined = nil
}

// stopForGood takes a machine with its disk.
func (o *overlapping) stopForGood(m *member) {
	for !m.hold() {
		time.Sleep(time.Second)
	}
	o.w.note("%s: %s is lost", o.name, m.name)
	o.w.breach(m.crash(true))
	o.w.noteLostDisk(m)
	m.set(func() { m.use = lost })
}

// forget removes a lost machine from the members. Then it may come back as another one.
func (o *overlapping) forget(m *member) {
	for i := 0; i < 10 && o.w.ask(o.via, 10*time.Second, "remove/"+m.id()) == 0; i++ {
		time.Sleep(time.Second)
	}
	m.wipe()
	m.set(func() { m.use, m.busy = spare, false })
}

func (o *overlapping) weigh() {
	in := o.serving()
	o.w.ask(o.via, 5*time.Second, fmt.Sprintf("update/%s?weight=%d", in[o.r.IntN(len(in))].name, 1+o.r.IntN(5)))
}

func (o *overlapping) narrow() { o.w.renumber(o.via, 5*time.Second, bucketSiblings, 2+o.r.IntN(2)) }

func (o *overlapping) widen() { o.w.renumber(o.via, 5*time.Second, bucketSiblings, 4+o.r.IntN(2)) }

func (o *overlapping) leave() {
	if o.w.maySpare(o.via, true) {
		o.w.ask(o.via, 5*time.Second, "leave/"+o.goes.name)
	}
}

func (o *overlapping) cancel() { o.w.cancel(o.via, 5*time.Second) }
