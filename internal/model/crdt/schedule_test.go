package crdt

import (
	"cmp"
	"errors"
	"flag"
	"slices"
	"strconv"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

var seeds = flag.Int("seeds", 40, "random schedules for each case and type")

// schedules runs a case with each type and many seeds. Together the runs must have met each of the named events.
func schedules(t *testing.T, run func(*cluster), events ...string) {
	t.Helper()
	tier.SkipRace(t, "it has one goroutine")
	count := map[string]int{}
	for _, kind := range types {
		for seed := range tier.AllSeeds(*seeds) {
			func() {
				defer func() {
					switch v := recover().(type) {
					case nil:
					case violation:
						t.Fatalf("%s, seed %d: %s", kind, seed, v)
					default:
						panic(v)
					}
				}()
				run(newCluster(seed, kind, count))
			}()
		}
	}
	for _, event := range events {
		if count[event] == 0 {
			t.Errorf("no run has met %q: %v", event, count)
		}
	}
}

// Concurrent clients meet splits, lost, late and doubled messages, crashes before and after a commit, lost records, hints, and reap
// rounds that reach only some primaries. Each read must show what follows from the log of writes.
func TestNoScheduleLosesOrDoublesAChange(t *testing.T) {
	for name, w := range map[string]weather{
		"usual faults": {}, "expiry": {ttl: 30}, "plain writes": {plain: 5}, "wrong clocks": {skew: 5000}, "one receipt": {forgets: true},
		"settling": {settles: true},
	} {
		t.Run(name, func(t *testing.T) {
			events := []string{
				"retries recognised", "second attempts in reads", "stranded values in reads", "records pruned", "writes on a folded state",
			}
			if w.settles {
				events = append(events, "settled attempts in reads")
			}
			if w.ttl > 0 {
				events = append(events, "expired siblings in a join")
			}
			schedules(t, concurrent(w), events...)
		})
	}
}

func TestOneClientSeesASingleMachine(t *testing.T) {
	schedules(t, oneClient(0), "retries recognised", "records pruned", "records removed")
	schedules(t, oneClient(200), "retries recognised", "records removed")
}

// weather is what a random run has beside the usual faults.
type weather struct {
	ttl     int   // percent of the writes
	plain   int   // percent of the writes: PUT and DELETE of a node that does not know the bucket's type
	skew    int64 // of each clock, at most, in milliseconds
	forgets bool  // a key keeps one receipt of each node
	settles bool  // each write settles all void receipts
}

// attempt is a write whose coordinator has looked, and may be held up for any time.
type attempt struct {
	change      request
	at          place
	look        look
	incarnation uint64
	plain       bool
}

// run is a random schedule with concurrent clients. Each sibling has a history, and each read must show what that of its siblings gives.
type run struct {
	*cluster
	weather
	log       writes
	histories map[string]history // by the sibling's value
	onDisk    history            // what any disk has ever taken
	excused   history            // what has expired, was reaped, or was replaced by a plain write
	pending   []attempt
	requests  []request
}

func concurrent(w weather) func(*cluster) {
	return func(c *cluster) {
		r := &run{cluster: c, weather: w, histories: map[string]history{}}
		c.stored = func(o vclock.Object) { r.onDisk.join(r.history(o.Siblings...)) }
		if w.forgets {
			c.keep = 1
		}
		if w.settles {
			c.voids = 0
		}
		for i := range c.nodes {
			c.nodes[i].skew = c.Int64N(2*w.skew+1) - w.skew
		}
		for range 400 {
			c.now += c.Int64N(20)
			r.step()
		}
		r.finish()
	}
}

func (r *run) step() {
	switch n := r.IntN(100); {
	case n < 17:
		r.begin()
	case n < 34:
		r.mint()
	case n < 60:
		r.arrive()
	case n < 64: // read repair and anti-entropy
		l := r.read(pick(r.cluster, places), pick(r.cluster, copies))
		r.frames = append(r.frames, frame{from: r.IntN(members), to: pick(r.cluster, copies), object: l.object, round: l.round})
	case n < 66:
		r.handOver(pick(r.cluster, hints))
	case n < 71:
		r.restart(r.IntN(members))
	case n < 73:
		split := r.chance(50)
		for i := range r.nodes {
			if r.nodes[i].side = 0; split {
				r.nodes[i].side = r.IntN(2)
			}
		}
	case n < 75:
		r.rest(pick(r.cluster, []int64{1500, 1500, 1500, 4_000_000}), 60)
	case n < 76: // a round that runs beside all else
		r.settle()
		r.now += 1500
		r.reaper.open(r.cluster)
	case n < 86:
		for range 3 {
			r.reaper.enter(r.cluster)
		}
		if d := r.reaper.decided; len(d) > 0 {
			r.reaper.remove(r.cluster, pick(r.cluster, copies), d[max(0, len(d)-1-r.IntN(3)/2)])
		}
	case n < 87: // a primary loses a record that the others hold
		if p := r.IntN(primaries); r.read(copies[(p+1)%primaries]).object.Covers(r.records[copies[p]].Object) {
			delete(r.records, copies[p])
		}
	default:
		r.check(r.read(pick(r.cluster, places), pick(r.cluster, copies), pick(r.cluster, places)).object)
	}
}

func (r *run) begin() {
	a := attempt{at: pick(r.cluster, copies), change: r.randomChange(), plain: r.chance(r.plain)}
	if r.chance(15) {
		a.at = pick(r.cluster, hints)
	}
	if r.chance(r.ttl) && !a.change.Delete {
		a.change.Expiry = r.now + pick(r.cluster, []int64{100, 400, 1900, 2200, 2500}) // the last ones end soon after a rest
		a.change.Keep = r.chance(30)
	}
	if n := len(r.requests); n > 0 && r.chance(30) {
		a.change = r.requests[max(0, n-1-r.IntN(4))]
	} else if r.chance(70) {
		a.change.Request = r.requestID()
		r.requests = append(r.requests, a.change)
	}
	from := []place{a.at}
	if p := pick(r.cluster, places); r.nodes[p.node].side == r.nodes[a.at.node].side {
		from = append(from, p)
	}
	a.look, a.incarnation = r.read(from...), r.nodes[a.at.node].incarnation
	r.pending = append(r.pending, a)
}

func (r *run) mint() {
	if len(r.pending) == 0 || len(r.log) == 256 {
		return
	}
	i := max(r.IntN(len(r.pending)), r.IntN(len(r.pending)))
	a := r.pending[i]
	r.pending = slices.Delete(r.pending, i, i+1)
	if a.incarnation != r.nodes[a.at.node].incarnation {
		return
	}
	next, ok := r.next(a)
	if !ok {
		return
	}
	crash := r.IntN(20) // 0: after the sending, before the commit; 1: the other way round
	if crash != 0 {
		r.store(a.at, next)
	}
	for _, p := range places {
		if crash != 1 && p != a.at && (p.target == ownCopy || r.chance(10)) {
			r.send(a.at.node, p, next.Object)
		}
	}
	if crash <= 1 {
		r.restart(a.at.node)
	}
}

// next returns the record after an attempt.
func (r *run) next(a attempt) (vclock.Record, bool) {
	if a.plain {
		w := vclock.Write{Value: []byte("plain"), Deleted: r.chance(50)}
		if w.Deleted {
			w.Context.Vector = a.look.object.Context
			r.excused.join(r.history(a.look.object.Siblings...))
		}
		m, err := r.minter(a.at.node).Mint(r.records[a.at], w)
		return m.Record, err == nil
	}
	cur, ok := r.absorbed(a.at, a.look)
	if !ok {
		return cur, false
	}
	m, err := r.apply(a.at, cur, a.change)
	if err != nil && !(errors.Is(err, ErrWrongType) && r.plain > 0) {
		fail("a write is refused: %v", err)
	}
	if err == nil && !m.Existing {
		r.note(a, cur.Object, m.Record.Siblings[0])
	}
	return m.Record, err == nil
}

// note puts a write into the log.
func (r *run) note(a attempt, cur vclock.Object, s vclock.Sibling) {
	now := r.clock(a.at.node)
	joined, _ := r.lifetime(cur, now, a.change.Keep)
	for _, old := range cur.Siblings {
		if !slices.ContainsFunc(joined, func(s vclock.Sibling) bool { return s.Dot == old.Dot }) {
			r.excused.join(r.history(old))
		}
	}
	w := newWrite(a.change, s, r.history(joined...))
	state := must(decodeState(r.kind, s.Value))
	for i, v := range r.log {
		if slices.ContainsFunc(state.receipts, func(c receipt) bool { return c.void && c.dot == v.dot }) {
			w.voided.add(i)
		}
		if row := state.rowOf(v.dot); row != nil && v.dot.Counter <= row.voidTo {
			w.settled.add(i)
		}
	}
	if state.hasBase {
		r.count["writes on a folded state"]++
	}
	h := w.saw
	h.add(len(r.log))
	r.log, r.histories[nameOf(s)] = append(r.log, w), h
}

func nameOf(s vclock.Sibling) string {
	return strconv.FormatUint(uint64(s.Stamp), 36) + string(s.Dot.Actor.Node[:1]) + string(s.Value)
}

// history is the writes that any of the siblings has seen.
func (r *run) history(siblings ...vclock.Sibling) (h history) {
	for _, s := range siblings {
		h.join(r.histories[nameOf(s)])
	}
	return h
}

// lifetime returns the typed siblings that make up the key at now, and the key's expiry. It judges by their histories.
func (r *run) lifetime(o vclock.Object, now int64, keep bool) (joined []vclock.Sibling, expiry int64) {
	var tombstones, values []vclock.Sibling
	longestFirst := func(a, b vclock.Sibling) int { return cmp.Compare(end(&b), end(&a)) }
	for _, s := range slices.SortedStableFunc(slices.Values(o.Siblings), longestFirst) {
		over := slices.ContainsFunc(values, func(t vclock.Sibling) bool { return end(&t) > s.Expiry && s.Expired(t.Stamp.Millis()) })
		switch {
		case TypeOf(s.ContentType) == "":
		case s.Deleted:
			tombstones = append(tombstones, s)
		case !over || !keep && !s.Expired(now) || r.history(s).meets(r.history(values...)):
			values = append(values, s)
		}
	}
	joined = slices.Concat(tombstones, values)
	uncut := r.log.uncut(r.history(joined...), dotsOf(tombstones))
	slices.SortFunc(values, func(a, b vclock.Sibling) int { return cmp.Or(cmp.Compare(b.Stamp, a.Stamp), b.Dot.Compare(a.Dot)) })
	var later history
	for _, s := range values {
		h := r.history(s)
		adds := func(i int) bool { return h.has(i) && !later.has(i) && !r.log.retried(later, i, later.has) }
		if slices.ContainsFunc(uncut, adds) {
			later.join(h)
			expiry = max(expiry, end(&s))
		}
	}
	if expiry != 0 && expiry <= now {
		return tombstones, 0
	}
	if slices.ContainsFunc(values, func(s vclock.Sibling) bool { return s.Expired(now) }) {
		r.count["expired siblings in a join"]++
	}
	return joined, expiry
}

func dotsOf(siblings []vclock.Sibling) (dots []vclock.Dot) {
	for _, s := range siblings {
		dots = append(dots, s.Dot)
	}
	return dots
}

// arrive takes a frame, mostly a young one. It may be lost, or come again.
func (r *run) arrive() {
	if len(r.frames) == 0 {
		return
	}
	i := r.IntN(len(r.frames))
	if r.chance(80) {
		i = max(0, len(r.frames)-1-r.IntN(6))
	}
	f := r.frames[i]
	if r.nodes[f.from].side != r.nodes[f.to.node].side {
		return
	}
	if r.chance(80) {
		r.frames = slices.Delete(r.frames, i, i+1)
	}
	if r.chance(90) {
		r.deliver(f)
	}
}

func (r *run) check(o vclock.Object) {
	joined, expiry := r.lifetime(o, r.now, false)
	got, h := shown(o, r.now), r.history(joined...)
	if live := Show(o, r.now).Answer(r.now, false).Live; r.ttl > 0 && len(live) > 0 && end(&live[0]) != expiry {
		fail("a read shows the expiry %d, the writes give %d", live[0].Expiry, expiry)
	}
	r.count["reads"]++
	if path := r.log.hole(h, got); r.kind != Counter && path != "" {
		fail("a read shows %q, but nobody has removed %s", got, path)
	}
	var tombstones []vclock.Dot
	for _, s := range o.Siblings {
		if s.Deleted && TypeOf(s.ContentType) != "" {
			tombstones = append(tombstones, s.Dot)
		}
	}
	firm, stranded := r.log.standing(h)
	switch uncut := r.log.uncut(h, tombstones); {
	case got == "" && slices.ContainsFunc(uncut, func(i int) bool { return !r.log[i].Delete }):
		fail("a read finds nothing, but no delete has seen all writes")
	case got == "":
		return
	case len(uncut) == 0 && !r.forgets:
		fail("a read shows %q of a deleted key", got)
	}
	r.count["stranded values in reads"] += len(stranded)
	want := r.want(h, firm, got)
	if r.forgets && !r.explains(h, firm, stranded, got) || !r.forgets && got != want {
		fail("a read shows %q, the writes give %q", got, want)
	}
}

// explains reports whether the read is right if some of the stranded values stand.
func (r *run) explains(h history, firm, stranded []written, got string) bool {
	if len(stranded) == 0 {
		return r.want(h, firm, got) == got
	}
	return r.explains(h, append(slices.Clip(firm), stranded[0]), stranded[1:], got) || r.explains(h, firm, stranded[1:], got)
}

func (r *run) want(h history, standing []written, got string) string {
	switch values := r.log.values(standing); r.kind {
	case Counter:
		put, _ := strconv.ParseInt(values[""], 10, 64)
		return r.wantCount(h, put, got)
	case Set:
		return sortedNames(document(values))
	default:
		return jsonOf(document(values))
	}
}

// wantCount allows a second attempt to count only where the promise for retries does not hold.
func (r *run) wantCount(h history, put int64, got string) string {
	sum, seconds := r.log.count(h)
	sum += put
	var voided history
	for i, w := range r.log {
		if h.has(i) {
			voided.join(w.voided)
		}
	}
	var may []int64
	for _, i := range seconds {
		folded := r.reaper.pruned[r.log[i].dot.Actor]
		if r.forgets && (folded || !voided.has(i)) || r.skew > 400 && folded || r.settledApart(h, i) {
			may = append(may, r.log[i].Amount)
		}
	}
	r.count["second attempts in reads"] += len(seconds)
	if n, _ := strconv.ParseInt(got, 10, 64); got != "" && sumOfSome(n-sum, may) {
		return got
	}
	return strconv.FormatInt(sum, 10)
}

// settledApart reports whether a write has settled past attempt i without knowing it to be a second one, or beside a concurrent
// delete or whole value that has not seen i.
func (r *run) settledApart(h history, i int) bool {
	for j, w := range r.log {
		if !h.has(j) || !w.settled.has(i) {
			continue
		}
		r.count["settled attempts in reads"]++
		for k, v := range r.log {
			if !w.voided.has(i) || h.has(k) && (v.Put || v.Delete) && !v.saw.has(i) && !w.saw.has(k) {
				return true
			}
		}
	}
	return false
}

// finish lets everything arrive. Then the replicas are equal, and lack nothing that any disk had.
func (r *run) finish() {
	for _, f := range slices.Clone(r.frames) {
		r.deliver(f)
	}
	r.settle()
	o := r.records[copies[0]].Object
	r.check(o)
	for _, t := range r.reaper.decided {
		if !lasts(t) {
			r.excused.join(r.history(t.Siblings...))
		}
	}
	have := r.history(o.Siblings...)
	have.join(r.excused)
	for i := range r.log {
		if r.onDisk.has(i) && !have.has(i) {
			fail("write %d was stored, and is lost", i)
		}
	}
}

var names = []string{"a", "b", "c"}

func (c *cluster) randomChange() request {
	ch := request{Type: c.kind}
	if ch.Delete = c.chance(7); ch.Delete {
		return ch
	}
	ch.Put = c.chance(5)
	switch c.kind {
	case Counter:
		ch.Amount = c.Int64N(3_000_000_000) - 1_000_000_000
	case Set:
		if ch.Put || c.chance(60) {
			ch.Add = []string{pick(c, names), pick(c, names) + "x"}
		}
		if !ch.Put && c.chance(60) {
			ch.Remove = []string{pick(c, names), pick(c, names) + "x"}
		}
	default:
		ch.Patch = c.randomObject(2)
	}
	return ch
}

func (c *cluster) randomObject(depth int) map[string]any {
	out := map[string]any{}
	for range c.IntN(3) {
		switch name, n := pick(c, names), c.IntN(10); {
		case n < 2:
			out[name] = nil
		case n < 6 && depth > 0:
			out[name] = c.randomObject(depth - 1)
		case n < 9:
			out[name] = c.IntN(1000)
		default:
			out[name] = []any{c.IntN(10), nil}
		}
	}
	return out
}

// quorum returns two primaries, the coordinator first.
func (c *cluster) quorum() (place, place) {
	order := c.Perm(primaries)
	return copies[order[0]], copies[order[1]]
}

// write does one attempt with r=2. It reaches w=2, or stays on its coordinator's disk.
func (c *cluster) write(change request, acknowledged bool) {
	at, other := c.quorum()
	cur, _ := c.absorbed(at, c.read(at, other))
	m, err := c.apply(at, cur, change)
	if err != nil {
		fail("a write is refused: %v", err)
	}
	if c.store(at, m.Record); !acknowledged {
		return
	}
	order := slices.DeleteFunc(c.Perm(primaries), func(n int) bool { return n == at.node })
	c.deliver(frame{to: copies[order[0]], object: m.Record.Object, round: c.nodes[at.node].round})
	c.send(at.node, copies[order[1]], m.Record.Object)
}

func (c *cluster) expect(want string) {
	a, b := c.quorum()
	c.count["reads"]++
	if got := shown(c.read(a, b).object, c.now); got != want {
		fail("a read shows %q, a single machine %q", got, want)
	}
}

// oneClient writes with r=2 and w=2, one request after the other. The cluster must behave as a single machine.
func oneClient(ttl int64) func(*cluster) {
	return func(c *cluster) {
		var want sequential
		var done []request // requests that may come again
		var since, expiry int64
		for range 120 {
			if c.now += 10; expiry != 0 && expiry <= c.now {
				want, done, expiry = sequential{}, nil, 0
			}
			if c.now > since+3_000_000 {
				done, since = nil, c.now
			}
			c.expect(want.show(c.kind))
			switch n := c.IntN(100); {
			case n < 45:
				change, before := c.randomChange(), expiry
				if change.Request, expiry = c.requestID(), 0; ttl > 0 && !change.Delete {
					expiry = c.now + ttl
				}
				if change.Expiry, change.Keep = expiry, ttl > 0 && !change.Delete && c.chance(50); change.Keep {
					if c.chance(30) {
						change.Expiry = 0
					}
					expiry = cmp.Or(before, change.Expiry)
				}
				failed := c.chance(20)
				if failed {
					c.write(change, false)
				}
				if c.write(change, true); failed {
					c.settle()
				}
				want.do(change)
				done = append(done, change)
			case n < 55 && len(done) > 0:
				c.write(pick(c, done), true)
			case n < 72:
				c.restart(c.IntN(primaries))
			case n < 80:
				c.rest(pick(c, []int64{1500, 1500, 120_000, 4_000_000}), 80)
			case len(c.frames) > 0:
				c.deliver(pick(c, c.frames))
			}
		}
	}
}
