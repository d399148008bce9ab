package coordinator

import (
	"math"
	"slices"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// answer is one replica's answer to a read. It always has the digest. It lacks the object if the coordinator asked only for the
// digest, or already has an object with that digest.
type answer struct {
	digest     vclock.Digest
	object     vclock.Object
	hasObject  bool
	incomplete bool
	behind     bool    // the replica missed writes whose hints were dropped, so it must not answer alone
	round      uint64  // the reap round in which it was read
	everywhere bool    // all primaries hold this, or have replaced it; asked for sessions
	history    history // of the request that the read names
}

// getCore decides when a read is done, and which replicas need repair. It does no I/O: getShell passes it each replica's answer.
// An incomplete copy is merged, but does not count for the quorum.
type getCore struct {
	r, pr    int // replicas to hear, and how many of them must be primaries
	replicas []getReplica
	// objects holds every different copy that was seen. There is nearly always one, so a map would only cost.
	objects []digested
	// round is the earliest reap round of any answer. A replica that is read alsoPrimary may be in a later round the second time.
	round   uint64
	history history // the highest of any answer
}

type digested struct {
	digest vclock.Digest
	object vclock.Object
}

type getReplica struct {
	node        ring.NodeID
	fallback    bool // the node is asked for hints, not for its own copy
	alsoPrimary bool // the node is also in the list as a primary, and counts only there
	asked       bool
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
	c.history = max(c.history, a.history)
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

// known reports whether the read has the object for the replica's digest.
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

// counts reports whether replica i's answer counts for the quorum. With r=1, a replica that is behind counts only if another
// primary has a complete answer too.
func (c *getCore) counts(i int) bool {
	if !c.complete(i) || !c.replicas[i].answer.behind || c.r > 1 {
		return c.complete(i)
	}
	for j := range c.replicas {
		if j != i && !c.replicas[j].fallback && c.complete(j) {
			return true
		}
	}
	return false
}

// complete reports whether replica i has answered with a complete copy, and the read has its object.
func (c *getCore) complete(i int) bool {
	r := &c.replicas[i]
	return r.state == acked && !r.answer.incomplete && c.known(r)
}

// heard returns the number of answers that count. Each fallback with a hint stands in for one primary that is down, so no more
// fallbacks count than primaries are down. Fallbacks count only together: one hint says nothing about a newer hint on another
// fallback.
func (c *getCore) heard() int {
	primaries, fallbacks, down := c.count()
	return primaries + min(fallbacks, down)
}

// damaged reports whether the replica is alive and has lost its copy, or may have.
func (r *getReplica) damaged() bool {
	return r.state == failed && r.failure.word == peer.WordCorrupt || r.state == acked && r.answer.incomplete
}

// count returns how many primaries and fallbacks have answers that count, and how many primaries are down. No fallback counts if a
// live node failed to answer or is damaged: that node may have acknowledged a write that is in no hint.
func (c *getCore) count() (primaries, fallbacks, down int) {
	liveNodeFailed := false
	for i := range c.replicas {
		switch r := &c.replicas[i]; {
		case r.fallback && c.counts(i):
			if !r.alsoPrimary {
				fallbacks++
			}
		case r.fallback:
			liveNodeFailed = liveNodeFailed || r.state == failed && r.failure.word != wordNoHint && r.failure.word != peer.WordDown
		case c.counts(i):
			primaries++
		case r.state == failed && r.failure.word == peer.WordDown:
			down++
		case r.state == failed || r.damaged():
			liveNodeFailed = true
		}
	}
	if liveNodeFailed {
		fallbacks = 0
	}
	return primaries, fallbacks, down
}

// addFallbacks adds candidates that may hold hints, once the primaries alone cannot be enough. From then on the read asks
// all live replicas, and waits for them.
func (c *getCore) addFallbacks(ids []ring.NodeID) {
	for _, id := range ids {
		alsoPrimary := slices.ContainsFunc(c.replicas, func(r getReplica) bool { return r.node == id })
		c.replicas = append(c.replicas, getReplica{node: id, fallback: true, alsoPrimary: alsoPrimary})
	}
}

// othersDownOrDamaged reports whether some replica has a complete answer, and every primary without one is down or damaged.
func (c *getCore) othersDownOrDamaged() bool {
	heard := false
	for i := range c.replicas {
		r := &c.replicas[i]
		down := r.state == failed && r.failure.word == peer.WordDown
		switch {
		case c.complete(i):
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

// waiting counts the replicas that were asked and may still add an answer that counts, and the primaries among them. That includes
// a replica that has sent its digest, and whose object is still to come.
func (c *getCore) waiting() (all, primaries int) {
	for i := range c.replicas {
		r := &c.replicas[i]
		digestOnly := r.state == acked && !r.answer.incomplete && !c.known(r)
		if r.asked && (r.state == pending || digestOnly) {
			all++
			if !r.fallback {
				primaries++
			}
		}
	}
	return all, primaries
}

// next returns the candidate to ask now. It returns -1 if the answers so far and the calls in flight can be enough, or if no
// candidate is left.
func (c *getCore) next() int {
	primaries, _, _ := c.count()
	waiting, waitingPrimaries := c.waiting()
	if c.heard()+waiting >= c.r && primaries+waitingPrimaries >= c.pr && !c.awaitsAnyone() {
		return -1
	}
	return c.spare()
}

// spare returns the first candidate that has not been asked, or -1.
func (c *getCore) spare() int {
	for i := range c.replicas {
		if !c.replicas[i].asked && c.replicas[i].state == pending {
			return i
		}
	}
	return -1
}

// impossible reports whether the quorum is out of reach, even if all remaining candidates answer.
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

// missing returns the parameter that the read has not met, its value, and the number of answers that count for it.
func (c *getCore) missing() (parameter string, required, got int) {
	if primaries, _, _ := c.count(); primaries < c.pr && c.heard() >= min(c.r, c.pr) {
		return "pr", c.pr, primaries
	}
	return "r", c.r, c.heard()
}

// unfetched lists the replicas whose digest matches no known object, and whose object the read has not asked for yet.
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

// quiet reports whether every replica that was asked has answered. Until then an object may be on its way that makes a fetch
// needless.
func (c *getCore) quiet() bool {
	for i := range c.replicas {
		if r := &c.replicas[i]; r.asked && r.state == pending {
			return false
		}
	}
	return true
}

// merged returns the merge of all objects, and the earliest reap round in which one of them was read.
func (c *getCore) merged() (m vclock.Object, round uint64) {
	for i := range c.objects {
		m = vclock.Merge(m, c.objects[i].object)
	}
	return m, c.round
}

// torn reports whether some answers may be from before the key was reaped, and others from after. If a replica in a later round
// does not know a sibling, it may have reaped the write that replaced the sibling.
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

// stale lists the primaries whose complete copy differs from the merged object.
func (c *getCore) stale(merged vclock.Digest) (out []ring.NodeID) {
	for i := range c.replicas {
		if r := &c.replicas[i]; !r.fallback && r.state == acked && !r.answer.incomplete && r.answer.digest != merged {
			out = append(out, r.node)
		}
	}
	return out
}

func (c *getCore) outcomes(name func(ring.NodeID) string) []peer.ReplicaOutcome {
	out := make([]peer.ReplicaOutcome, 0, len(c.replicas))
	for i := range c.replicas {
		r := &c.replicas[i]
		o := peer.ReplicaOutcome{Node: r.node, Name: name(r.node), Role: role(!r.fallback)}
		switch {
		case r.state == failed:
			o.Outcome, o.Detail = r.failure.word, r.failure.detail
		case r.state == acked && r.answer.incomplete:
			o.Outcome = peer.WordCorrupt
		case c.complete(i) && !c.counts(i):
			o.Outcome = "behind"
		case c.counts(i):
			o.Outcome = "acked"
		case r.asked:
			o.Outcome = peer.WordPending
		default:
			continue
		}
		out = append(out, o)
	}
	return out
}
