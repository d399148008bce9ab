package coordinator

import (
	"math"
	"slices"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// answer is what one replica said of a key: its digest and, unless an object with the same digest is known here
// already or only the digest was asked for, the object.
type answer struct {
	digest     vclock.Digest
	object     vclock.Object
	hasObject  bool
	incomplete bool
	behind     bool   // missed writes whose hints were dropped: does not answer alone
	round      uint64 // the reap round in which it was read
	everywhere bool   // all primaries hold this, or have replaced it; asked for sessions
}

// getCore decides when a read is done, and what must be repaired: a pure value that is told what each replica
// answered. An incomplete copy is merged but does not count.
type getCore struct {
	r, pr    int // replicas to hear, and how many of them must be primaries
	replicas []getReplica
	// objects holds every different copy that was seen. There is nearly always one, so a map would only cost.
	objects []digested
	// round is the earliest reap round in which one was read. A replica that is read twice may be in a later one by then.
	round uint64
}

type digested struct {
	digest vclock.Digest
	object vclock.Object
}

type getReplica struct {
	node     ring.NodeID
	fallback bool // holds hints, if anything
	twice    bool // is a primary, too, and asked for its hints as well: it counts once
	asked    bool
	// fetching: its digest differs from every object known, and the object was asked for.
	fetching bool
	state    state
	answer   answer
	failure  failure
}

// newGetCore reads from candidates, which are in the order in which they should be asked.
func newGetCore(r int, candidates []ring.NodeID) *getCore {
	c := &getCore{r: r, replicas: make([]getReplica, len(candidates)), round: math.MaxUint64}
	for i, id := range candidates {
		c.replicas[i].node = id
	}
	return c
}

func (c *getCore) addAnswer(i int, a answer) {
	if a.digest == (vclock.Digest{}) {
		a.hasObject = true // nothing held: there is no more to fetch
	}
	switch same := c.object(a.digest); {
	case !a.hasObject:
	case same == nil:
		c.objects = append(c.objects, digested{a.digest, a.object})
	case len(same.Retired) > 0: // a digest does not cover the notes
		*same = vclock.Merge(a.object, *same)
	default:
		*same = a.object
	}
	c.replicas[i].state, c.replicas[i].answer = acked, a
	c.round = min(c.round, a.round)
}

// object returns the copy with that digest, or nil if none was seen.
func (c *getCore) object(d vclock.Digest) *vclock.Object {
	for i := range c.objects {
		if c.objects[i].digest == d {
			return &c.objects[i].object
		}
	}
	return nil
}

// known reports whether the object that a replica has named is known.
func (c *getCore) known(r *getReplica) bool { return c.object(r.answer.digest) != nil }

// contextOf returns the context of a replica's object. It is empty if the object is not known.
func (c *getCore) contextOf(r *getReplica) vclock.VersionVector {
	if o := c.object(r.answer.digest); o != nil {
		return o.Context
	}
	return nil
}

func (c *getCore) addFailure(i int, f failure) {
	c.replicas[i].state, c.replicas[i].failure = failed, f
}

// whole reports whether replica i's answer counts: one that is behind does not where it would be alone.
func (c *getCore) whole(i int) bool {
	if !c.told(i) || !c.replicas[i].answer.behind || c.r > 1 {
		return c.told(i)
	}
	for j := range c.replicas {
		if j != i && !c.replicas[j].fallback && c.told(j) {
			return true
		}
	}
	return false
}

// told reports whether replica i's answer is complete, and its object known.
func (c *getCore) told(i int) bool {
	r := &c.replicas[i]
	return r.state == acked && !r.answer.incomplete && c.known(r)
}

// heard counts the replicas whose answers are whole. Fallbacks that hold hints count for as many primaries as are
// down, and no more: each stands in for one. They count only together: one hint says nothing of a newer one that another
// fallback holds.
func (c *getCore) heard() int {
	primaries, fallbacks, down := c.count()
	return primaries + min(fallbacks, down)
}

// damaged reports whether the replica is alive and has lost its copy, or may have.
func (r *getReplica) damaged() bool {
	return r.state == failed && r.failure.word == wordCorrupt || r.state == acked && r.answer.incomplete
}

// count tells how many primaries and fallbacks were heard, and how many primaries are down. No fallback counts if a node
// that is alive failed to answer or is damaged: the node may have acknowledged a write that is in no hint.
func (c *getCore) count() (primaries, fallbacks, down int) {
	untold := false
	for i := range c.replicas {
		switch r := &c.replicas[i]; {
		case r.fallback && c.whole(i):
			if !r.twice {
				fallbacks++
			}
		case r.fallback:
			untold = untold || r.state == failed && r.failure.word != wordNoHint && r.failure.word != wordDown
		case c.whole(i):
			primaries++
		case r.state == failed && r.failure.word == wordDown:
			down++
		case r.state == failed || r.damaged():
			untold = true
		}
	}
	if untold {
		fallbacks = 0
	}
	return primaries, fallbacks, down
}

// addFallbacks adds candidates that may hold hints, once the primaries alone cannot be enough. From then on the read asks
// all live replicas, and waits for them.
func (c *getCore) addFallbacks(ids []ring.NodeID) {
	for _, id := range ids {
		twice := slices.ContainsFunc(c.replicas, func(r getReplica) bool { return r.node == id })
		c.replicas = append(c.replicas, getReplica{node: id, fallback: true, twice: twice})
	}
}

// nobodyKnowsMore reports whether some replica was heard, and every primary that was not is down or damaged.
func (c *getCore) nobodyKnowsMore() bool {
	heard := false
	for i := range c.replicas {
		r := &c.replicas[i]
		down := r.state == failed && r.failure.word == wordDown
		switch {
		case c.told(i):
			heard = true
		case !r.fallback && !down && !r.damaged():
			return false
		}
	}
	return heard
}

func (c *getCore) enough() bool {
	primaries, fallbacks, down := c.count()
	return primaries+min(fallbacks, down) >= c.r && primaries >= c.pr && !c.awaitsAnyone()
}

// awaitsAnyone reports whether the read asks fallbacks, and the object of some replica is still to come.
func (c *getCore) awaitsAnyone() bool {
	fallbacks, awaited := false, false
	for i := range c.replicas {
		r := &c.replicas[i]
		fallbacks = fallbacks || r.fallback
		awaited = awaited || r.state == pending || r.state == acked && !c.known(r)
	}
	return fallbacks && awaited
}

// waiting counts replicas that were asked and may still add a whole answer, and the primaries among them; a digest
// without its object, which is being fetched, is one.
func (c *getCore) waiting() (all, primaries int) {
	for i := range c.replicas {
		r := &c.replicas[i]
		if r.asked && (r.state == pending || r.state == acked && !r.answer.incomplete && !c.known(r)) {
			all++
			if !r.fallback {
				primaries++
			}
		}
	}
	return all, primaries
}

// next is the candidate to ask now, if what was heard and asked could not be enough; -1: none is needed or left.
func (c *getCore) next() int {
	primaries, _, _ := c.count()
	waiting, waitingPrimaries := c.waiting()
	if c.heard()+waiting >= c.r && primaries+waitingPrimaries >= c.pr && !c.awaitsAnyone() {
		return -1
	}
	return c.spare()
}

// spare is the first candidate not asked yet, -1 if all were.
func (c *getCore) spare() int {
	for i := range c.replicas {
		if !c.replicas[i].asked && c.replicas[i].state == pending {
			return i
		}
	}
	return -1
}

// impossible reports whether even all candidates that are left could not make it enough.
func (c *getCore) impossible() bool {
	primaries, _, _ := c.count()
	all, could := c.waiting()
	for i := range c.replicas {
		if r := &c.replicas[i]; !r.asked && r.state == pending {
			all++
			if !r.fallback {
				could++
			}
		}
	}
	return c.heard()+all < c.r || primaries+could < c.pr
}

// missing names the parameter that is not reached, what it asks for, and what was reached.
func (c *getCore) missing() (parameter string, required, got int) {
	if primaries, _, _ := c.count(); primaries < c.pr && c.heard() >= min(c.r, c.pr) {
		return "pr", c.pr, primaries
	}
	return "r", c.r, c.heard()
}

// unfetched lists the replicas whose digest differs from every object known, and whose objects nobody has asked for.
func (c *getCore) unfetched() []int {
	var out []int
	for i := range c.replicas {
		r := &c.replicas[i]
		if r.state == acked && !c.known(r) && !r.fetching {
			out = append(out, i)
		}
	}
	return out
}

// quiet reports whether every replica that was asked has answered, so that no object is on its way that would make
// fetching needless.
func (c *getCore) quiet() bool {
	for i := range c.replicas {
		if r := &c.replicas[i]; r.asked && r.state == pending {
			return false
		}
	}
	return true
}

// merged is the union of all that was heard, and the earliest reap round in which a part of it was read.
func (c *getCore) merged() (m vclock.Object, round uint64) {
	for i := range c.objects {
		m = vclock.Merge(m, c.objects[i].object)
	}
	return m, c.round
}

// torn reports whether some of what was heard may be from before the key was reaped, and some from after it. A replica of a later round that
// knows nothing of a sibling may have removed what had replaced it.
func (c *getCore) torn(merged vclock.Object) bool {
	for i := range c.replicas {
		r := &c.replicas[i]
		if r.state != acked || r.answer.round == c.round {
			continue
		}
		own := c.contextOf(r)
		if slices.ContainsFunc(merged.Siblings, func(s vclock.Sibling) bool { return !own.Covers(s.Dot) }) {
			return true
		}
	}
	return false
}

// stale lists the primaries that hold less than all that was heard.
func (c *getCore) stale(merged vclock.Digest) (out []ring.NodeID) {
	for i := range c.replicas {
		if r := &c.replicas[i]; !r.fallback && r.state == acked && !r.answer.incomplete && r.answer.digest != merged {
			out = append(out, r.node)
		}
	}
	return out
}

func (c *getCore) outcomes(name func(ring.NodeID) string) []ReplicaOutcome {
	out := make([]ReplicaOutcome, 0, len(c.replicas))
	for i := range c.replicas {
		r := &c.replicas[i]
		o := ReplicaOutcome{Node: r.node, Name: name(r.node), Role: role(!r.fallback)}
		switch {
		case r.state == failed:
			o.Outcome, o.Detail = r.failure.word, r.failure.detail
		case r.state == acked && r.answer.incomplete:
			o.Outcome = wordCorrupt
		case c.told(i) && !c.whole(i):
			o.Outcome = "behind"
		case c.whole(i):
			o.Outcome = "acked"
		case r.asked:
			o.Outcome = "pending"
		default:
			continue
		}
		out = append(out, o)
	}
	return out
}
