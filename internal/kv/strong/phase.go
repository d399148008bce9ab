package strong

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Bounds of how long a phase waits for an answer that it can do without.
const (
	minPatience = 20 * time.Millisecond
	maxPatience = 250 * time.Millisecond
)

// phase is one round trip to the primaries of a key. It belongs to one goroutine.
type phase struct {
	s     *Service
	at    *place
	req   *Request
	call  call
	known vclock.Object // has the digest call.known
	sends *sends        // nil for a read

	tally   *register.Tally
	seats   []seat
	answers chan answer // has room for all
	body    []byte      // the encoded call
	began   time.Time
	// promise and round are the highest that a primary has reported.
	promise, round uint64
}

// seat is one primary in a phase.
type seat struct {
	node         ring.NodeID
	word, detail string
	untouched    bool // it has certainly stored nothing
}

type answer struct {
	seat int
	report
	err error
}

func (s *Service) newPhase(at *place, req *Request, c call, order []ring.NodeID) *phase {
	s.metrics.phases[c.phase].Inc()
	c.oldest, c.newest, c.bucket, c.key = at.epochs.Base().Epoch(), at.epochs.Newest().Epoch(), at.key.Bucket, at.key.Key
	p := &phase{
		s: s, at: at, req: req, call: c, tally: register.NewTally(c.phase, c.ballot, at.groups),
		seats: make([]seat, len(order)), answers: make(chan answer, len(order)), began: time.Now(),
	}
	for i, id := range order {
		if p.seats[i] = (seat{node: id, word: wordNotAsked, untouched: true}); !s.peers.Up(at.epochs, id) {
			p.refused(i, peer.WordDown, "")
		}
	}
	return p
}

// askAll sends the call to each primary that is up and was not asked yet. It reports whether there was one.
func (p *phase) askAll() (some bool) {
	for i := range p.seats {
		if p.seats[i].word == wordNotAsked {
			p.ask(i)
			some = true
		}
	}
	return some
}

// askMajority sends the call to the first primaries that make a majority with those that have voted.
func (p *phase) askMajority() {
	for i := range p.seats {
		if p.seats[i].word == wordNotAsked && !p.majority(wordVoted, peer.WordPending) {
			p.ask(i)
		}
	}
}

func (p *phase) ask(i int) {
	s, st := p.s, &p.seats[i]
	st.word, st.untouched = peer.WordPending, false
	p.traceSent(st.node)
	p.sends.begin()
	done := func(r report, err error) {
		p.answers <- answer{i, r, err}
		p.sends.end()
	}
	switch {
	case st.node != s.deps.Self:
		if p.body == nil {
			p.body = p.call.encode()
		}
		to, sent := st.node, time.Now()
		s.peers.CallAsync(to, EndpointVote, p.body, register.VoteLife, func(b []byte, err error) {
			if err != nil {
				done(report{}, err)
				return
			}
			s.peers.Latency.Add(to, time.Since(sent))
			r, err := decodeReport(b)
			if err != nil {
				err = coded(err)
			}
			done(r, err)
		})
	case p.call.phase == register.Reading:
		done(s.read(&p.call))
	default:
		s.merge(&p.call, register.VoteLife, done)
	}
}

// wait hears answers until the phase is decided, and reports whether it is won. Votes count only for a while (rule 11).
func (p *phase) wait(ctx context.Context) bool {
	var patience *time.Timer
	var impatient <-chan time.Time
	defer func() {
		if patience != nil {
			patience.Stop()
		}
	}()
	for {
		suspected := p.s.peers.NextSuspicion()
		p.dropSuspects()
		won := p.tally.Won()
		if won && !p.wantsMore() {
			break
		}
		troubled := won || p.troubled()
		if troubled && p.askAll() {
			continue
		}
		if !p.any(peer.WordPending) || !won && !p.majority(wordVoted, peer.WordPending) && !p.maybeUntouched() {
			break
		}
		if impatient == nil && (troubled || p.any(wordNotAsked)) {
			patience = time.NewTimer(p.patience())
			impatient = patience.C
		}
		select {
		case a := <-p.answers:
			p.hear(a)
			continue
		case <-suspected:
			continue
		case <-impatient:
			if p.noteSlow(); p.askAll() {
				impatient = nil
				continue
			}
			if !troubled {
				impatient = nil
				continue
			}
		case <-ctx.Done():
		}
		break
	}
	return p.tally.Won() && time.Since(p.began) < register.VoteLife
}

// wantsMore reports whether a won phase is worth prolonging. After an accept, the key's next write needs this node's own copy.
func (p *phase) wantsMore() bool {
	if p.call.phase == register.Accepting {
		return slices.ContainsFunc(p.seats, func(st seat) bool { return st.node == p.s.deps.Self && st.word == peer.WordPending })
	}
	return p.tally.Skewed(&p.req.Op)
}

// troubled reports whether something other than the pending answers may help: the other primaries, or another try.
func (p *phase) troubled() bool {
	if p.any(wordOutvoted, peer.WordStale, peer.WordEpoch) || !p.majority(wordVoted, peer.WordPending) {
		return true
	}
	return p.majority(wordVoted) // and yet not won: the copies of a read differ
}

// maybeUntouched reports whether a lost accept may yet prove to have stored nothing.
func (p *phase) maybeUntouched() bool {
	mayHaveStored := func(st seat) bool { return !st.untouched && st.word != peer.WordPending }
	return p.call.phase == register.Accepting && !slices.ContainsFunc(p.seats, mayHaveStored)
}

// untouched reports whether no primary has stored anything, and none will.
func (p *phase) untouched() bool {
	return !slices.ContainsFunc(p.seats, func(st seat) bool { return !st.untouched })
}

func (p *phase) patience() time.Duration {
	patience := minPatience
	for _, st := range p.seats {
		if st.word == peer.WordPending {
			patience = max(patience, 4*p.s.peers.Latency.Of(st.node))
		}
	}
	return min(patience, maxPatience)
}

func (p *phase) noteSlow() {
	for _, st := range p.seats {
		if st.word == peer.WordPending && st.node != p.s.deps.Self {
			p.s.peers.Latency.AtLeast(st.node, time.Since(p.began))
		}
	}
}

func (p *phase) dropSuspects() {
	for i, st := range p.seats {
		if st.word == peer.WordPending && !p.s.peers.Alive(st.node) {
			p.refused(i, peer.WordDown, "the node stopped answering")
		}
	}
}

func (p *phase) hear(a answer) {
	st := &p.seats[a.seat]
	if a.same {
		a.Object = p.known
	}
	p.promise, p.round = max(p.promise, register.Promise(a.Object.Context)), max(p.round, a.round)
	switch {
	case a.err != nil:
		var word string
		word, st.untouched = classify(a.err)
		p.refused(a.seat, word, a.err.Error())
		if word == peer.WordFull {
			p.s.full.add(st.node)
		}
	case a.stale:
		st.untouched = true
		p.refused(a.seat, peer.WordStale, fmt.Sprintf("the store is in reap round %d", a.round))
	case p.tally.Add(st.node, a.Report):
		st.word, st.detail = wordVoted, ""
		if p.req.Trace != nil {
			p.req.Trace.Add("vote", st.node, fmt.Sprintf("%v: %s", p.call.phase, holding(a.Object)))
		}
	default:
		p.refused(a.seat, wordOutvoted, holding(a.Object))
	}
}

func (p *phase) refused(i int, word, detail string) {
	st := &p.seats[i]
	st.word, st.detail = word, detail
	if p.req.Trace != nil {
		if detail != "" {
			word += ", " + detail
		}
		p.req.Trace.Add("refusal", st.node, fmt.Sprintf("%v: %s", p.call.phase, word))
	}
}

func (p *phase) traceSent(to ring.NodeID) {
	if p.req.Trace == nil {
		return
	}
	detail := ""
	if p.call.phase != register.Reading {
		detail = fmt.Sprint("ballot ", p.call.ballot)
	}
	p.req.Trace.Add(p.call.phase.String(), to, detail)
}

func holding(o vclock.Object) string {
	return fmt.Sprintf("promise %d, ballot %d", register.Promise(o.Context), register.Ballot(o.Context))
}

// any reports whether some primary has one of the outcomes.
func (p *phase) any(words ...string) bool {
	return slices.ContainsFunc(p.seats, func(st seat) bool { return slices.Contains(words, st.word) })
}

// majority reports whether the primaries with one of the outcomes are a majority.
func (p *phase) majority(words ...string) bool {
	return p.at.groups.Majority(func(id ring.NodeID) bool {
		return slices.ContainsFunc(p.seats, func(st seat) bool { return st.node == id && slices.Contains(words, st.word) })
	})
}

// awaitEpochs learns the newer epochs if a primary has refused the phase for its own. It reports false if that fails.
func (p *phase) awaitEpochs(ctx context.Context) bool {
	i := slices.IndexFunc(p.seats, func(st seat) bool { return st.word == peer.WordEpoch })
	if i < 0 || p.majority(wordVoted, peer.WordPending, wordOutvoted, peer.WordStale) {
		return true
	}
	return p.s.fence.AwaitNewer(ctx, p.seats[i].node, p.at.epochs)
}
