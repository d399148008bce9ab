package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Get reads one key from R replicas and merges what they hold. What was found to be behind is repaired in the
// background. Errors are a *QuorumError.
func (c *Coordinator) Get(ctx context.Context, req GetRequest) (GetResult, error) {
	c.load.begin()
	defer c.load.end()
	began := time.Now()
	res, err := c.get(ctx, req)
	if err == nil {
		c.checkSome(req, res, began)
	}
	if q, ok := errors.AsType[*QuorumError](err); !ok || q.Kind != NotReady {
		c.metrics.done(opGet, err)
	}
	return res, err
}

// get is Get for this package. When too few replicas answer because they are at newer epochs, it reads by these. When the key was reaped
// meanwhile, it reads again: then nothing is left of before. If that may have happened in the last try, the read fails.
func (c *Coordinator) get(ctx context.Context, req GetRequest) (GetResult, error) {
	var before []GetResult // of the tries that were torn
	for try := 1; ; try++ {
		e, err := c.epochs()
		if err != nil {
			return GetResult{}, err
		}
		if e.Newest().Strong(req.Bucket) {
			if !req.ofListing {
				return GetResult{}, &QuorumError{Kind: NotReady, Reason: "the bucket has just become strong; send the request again"}
			}
			req.noRepair = true // a repair would heal a register's record too early
		}
		res, err := c.read(ctx, e, req)
		// Either an earlier try has met what replaced a value, and this one knows that, too. Or the key was reaped by then, and
		// this try has met nothing of before.
		// A try that is degraded, or needed hints, may have met neither, so it speaks only for an answer that is no better.
		vouches := func(b GetResult) bool {
			return (res.Degraded || !b.Degraded && b.primaries >= min(res.primaries, count(req.R, b.N))) && knowsAll(res.Object, b.Object)
		}
		if res.torn && !slices.ContainsFunc(before, vouches) {
			if before = append(before, res); try < epochTries {
				continue
			}
			return GetResult{}, &QuorumError{
				Kind: Unavailable, Parameter: "r", Required: max(count(req.R, res.N), count(req.PR, res.N)), Acked: res.Acks, N: res.N,
				Reason: "the key may have been reaped while it was read",
			}
		}
		if from, refused := refuser(err); !refused || try == epochTries || !c.fence.AwaitNewer(ctx, from, e) {
			return res, err
		}
	}
}

// knowsAll reports whether o knows all that before knew, and shows nothing that before knew to be replaced. Contexts alone cannot tell: a stale
// copy supplies the births that another one has pruned.
func knowsAll(o, before vclock.Object) bool {
	return o.Context.Descends(before.Context) && !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool {
		return before.Context.Covers(s.Dot) && !slices.ContainsFunc(before.Siblings, func(b vclock.Sibling) bool { return b.Dot == s.Dot })
	})
}

// nobody is no index of a replica.
const nobody = -1

// getShell carries one read: it sends what the core wants and feeds it what comes back.
type getShell struct {
	c       *Coordinator
	epochs  *ring.Epochs
	ring    *ring.Ring // that the read goes by
	key     replica.Key
	core    *getCore
	answers chan getAnswer
	cancels []func() // of what was sent; that of an answered call does nothing
	two     [2]func()
	// full: a request for the whole object is out, so that others need to send only their digests. fullFrom is the
	// replica that it was sent to, or nobody.
	full     bool
	fullFrom int
	here     peer.Place // of this node
	// local is this node's own copy, which other replicas are compared with; nil if there is none.
	local *vclock.Digest
	// withNotes: every replica sends its object. Copies with equal digests may differ in their notes of replaced requests.
	withNotes bool
	// region has all nodes that may be asked; "": any region.
	region string
	n      int // the primaries of the read's quorum
	// Fallbacks are asked for hints when too few primaries are left, if the request is sloppy, and for what a session has seen.
	sloppy         bool
	askedFallbacks bool
	// mayDegrade: with all other primaries down, less than R replicas may answer.
	mayDegrade    bool
	lastWriteWins bool // the bucket's policy, by which there is a value to show or none
	trace         *Trace

	least   int            // replicas that the client has asked for; core.r may be more
	seen    []session.Name // that the answer must know
	where   bool           // it is asked whether all primaries hold what is read, so that a session needs no name for it
	widened bool           // as soon as it does, the read is done
}

type getAnswer struct {
	replica int
	answer  answer
	err     error
}

func (c *Coordinator) read(ctx context.Context, e *ring.Epochs, req GetRequest) (GetResult, error) {
	r := e.Reading()
	k := replica.Key{Partition: r.Partition(req.Bucket, req.Key), Bucket: req.Bucket, Key: req.Key}
	s := &getShell{
		c: c, epochs: e, ring: r, key: k, trace: req.Trace, here: c.peers.Place(e), fullFrom: nobody, lastWriteWins: req.LastWriteWins,
		sloppy: req.Sloppy, withNotes: req.withNotes, seen: req.Seen, where: req.Hears != session.AsAsked && !e.Changing(),
	}
	s.cancels = s.two[:0] // most reads need no more
	from := c.originOf(e, req.asker)
	q := from.readQuorum(r, k.Partition, req.R, req.PR)
	if req.nearOnly {
		q = from.nearQuorum(r, k.Partition, req.R, req.PR)
	}
	candidates := c.peers.Nearest(e, q.primaries)
	n, want, pr := len(candidates), q.r, q.pr
	s.region, s.n = q.region, n
	s.core = newGetCore(atLeast(req.Hears, max(want, pr), n), candidates)
	s.core.pr, s.least = pr, max(want, pr)
	// Who asks for more than a majority, or for primaries, wants to be told when they are not there.
	s.mayDegrade = want <= n/2+1 && pr == 0
	s.answers = make(chan getAnswer, n) // a replica is asked again only after its answer was taken
	s.leaveOutDown(0)
	s.addFallbacks()
	if s.doWithFewer(); s.core.impossible() && !s.askedFallbacks {
		return GetResult{}, s.fail(Unavailable, "too few replicas of the key are alive")
	}
	defer s.cancel()
	err := s.run(ctx)
	degraded := !s.core.enough()
	if err == nil && (len(req.Seen) > 0 || req.Hears > 0) {
		var lacking bool
		lacking, err = s.heed(ctx, &req)
		degraded = degraded || lacking
		if lacking && s.noHints() && c.noLaterEpoch(ctx, e) {
			req.Seen = deliveredSince(req.Seen, r.NOf(k.Partition))
			return c.read(ctx, e, req)
		}
	}
	if err != nil {
		return GetResult{}, err
	}
	merged, round := s.core.merged()
	if !req.noRepair {
		s.repair(merged, round)
	}
	if s.trace != nil {
		s.trace.Add("result", c.deps.Self, aboutRegion(s.region, fmt.Sprintf("%d of %d heard", s.core.heard(), s.n)))
	}
	primaries, _, _ := s.core.count()
	return GetResult{
		Object: merged, Acks: s.core.heard(), N: s.n, primaries: primaries,
		Degraded: degraded, Late: s.mayLack(merged), round: round, torn: s.core.torn(merged),
	}, nil
}

// leaveOutDown gives up the candidates from index first on that are judged down.
func (s *getShell) leaveOutDown(first int) {
	for i := first; i < len(s.core.replicas); i++ {
		if !s.c.peers.Up(s.epochs, s.core.replicas[i].node) {
			s.core.addFailure(i, failure{word: wordDown})
		}
	}
}

// cancel ends the calls that are under way.
func (s *getShell) cancel() {
	for _, cancel := range s.cancels {
		cancel()
	}
}

// run asks replicas until enough have answered.
func (s *getShell) run(ctx context.Context) error {
	s.readLocal()
	var hedge, forHints, forWish <-chan time.Time
	hedged := false
	for !s.core.enough() && !(s.widened && len(s.unseen()) == 0) {
		if s.addFallbacks(); s.doWithFewer() {
			continue
		}
		if s.core.impossible() && s.settled() {
			if s.degraded() && s.found() {
				return nil
			}
			return s.tooFew(ctx)
		}
		if s.core.impossible() && !s.askedFallbacks {
			return s.tooFew(ctx)
		}
		for i := s.core.next(); i >= 0; i = s.core.next() {
			s.ask(ctx, i)
		}
		if hedged || s.core.quiet() {
			s.fetch(ctx)
		}
		if hedge == nil {
			t := time.NewTimer(s.hedgeAfter())
			defer t.Stop()
			hedge = t.C
		}
		if forHints == nil && s.askedFallbacks {
			forHints = time.After(patienceOf(ctx))
		}
		if forWish == nil && s.wishes() {
			forWish = time.After(patienceOf(ctx))
		}
		changed := s.c.peers.NextSuspicion()
		if s.noteDown() {
			continue
		}
		select {
		case a := <-s.answers:
			s.take(a)
		case <-changed:
		case <-hedge:
			s.hedge(ctx)
			hedge, hedged = make(chan time.Time), true // one hedge a read
		case <-forHints:
			s.giveUp()
		case <-forWish:
			s.giveUp()
		case <-ctx.Done():
			return s.late(ctx)
		}
	}
	return nil
}

// noteDown gives up replicas that were asked and are judged down since. It reports whether there were any.
func (s *getShell) noteDown() (any bool) {
	for i := range s.core.replicas {
		if r := &s.core.replicas[i]; r.asked && r.state == pending && !s.c.peers.Up(s.epochs, r.node) {
			s.failed(i, failure{word: wordDown})
			any = true
		}
	}
	return any
}

func (s *getShell) take(a getAnswer) {
	if s.core.replicas[a.replica].state == failed {
		return // given up
	}
	if a.err != nil {
		f := classify(a.err)
		s.trace.Add("answer", s.core.replicas[a.replica].node, f.word+": "+f.detail)
		s.failed(a.replica, f)
		return
	}
	s.traceAnswer(s.core.replicas[a.replica].node, a.answer)
	s.core.addAnswer(a.replica, a.answer)
}

// failed notes that a replica that was asked will not answer. If it was to send the object, the next one is asked for it.
func (s *getShell) failed(i int, f failure) {
	s.core.addFailure(i, f)
	if s.fullFrom == i {
		s.full, s.fullFrom = false, nobody
	}
}

// readLocal reads this node's own copy first, if it has one: the others then answer in a few bytes if theirs is
// the same.
func (s *getShell) readLocal() {
	if s.core.replicas[0].node != s.c.deps.Self {
		return
	}
	s.core.replicas[0].asked = true
	s.c.metrics.reads[peer.AtSelf].Inc()
	got, err := s.c.localCopy(s.ring, s.key)
	if err != nil {
		s.core.addFailure(0, classify(err))
		return
	}
	s.full, s.local = true, &got.Digest
	s.withNotes = s.withNotes && got.Object.MayLackNotes()
	a := answerOf(got)
	a.everywhere = s.where && s.c.everywhere(s.key, got)
	s.traceAnswer(s.c.deps.Self, a)
	s.core.addAnswer(0, a)
}

// localCopy reads this node's own copy as a primary in a ring. Once the ring's epoch has ended here it may be dropped,
// and nothing can be said of it.
func (c *Coordinator) localCopy(r *ring.Ring, k replica.Key) (replica.Copy, error) {
	got, err := c.deps.Local.Get(k)
	if err != nil {
		return got, err
	}
	return got, c.fence.StillLive(r.Epoch())
}

func answerOf(c replica.Copy) answer {
	return answer{
		digest: c.Digest, object: c.Object, hasObject: true, incomplete: c.Incomplete, behind: c.Behind, round: c.Round,
	}
}

// ask sends a replica read. The first that goes out asks for the object, the others for a digest; where this node
// has a copy, they send theirs only if it differs.
func (s *getShell) ask(ctx context.Context, i int) {
	m := readMessage{epoch: s.ring.Epoch(), bucket: s.key.Bucket, key: s.key.Key, mode: readDigest}
	switch {
	case s.core.replicas[i].fallback || s.withNotes:
		m.mode = readFull
	case s.local != nil:
		m.mode, m.digest = readUnless, *s.local
	case !s.full:
		m.mode, s.full, s.fullFrom = readFull, true, i
		if s.where && s.c.deps.AskWhere != nil && s.c.deps.AskWhere() {
			m.mode = readWhere
		}
	}
	s.call(ctx, i, m)
}

// fetch asks for the objects whose digests are all that is known of them.
func (s *getShell) fetch(ctx context.Context) {
	for _, i := range s.core.unfetched() {
		s.core.replicas[i].fetching = true
		s.c.metrics.fetches.Inc()
		s.call(ctx, i, readMessage{epoch: s.ring.Epoch(), bucket: s.key.Bucket, key: s.key.Key, mode: readFull})
	}
}

// hedge asks one more replica when those that were asked are slow.
func (s *getShell) hedge(ctx context.Context) {
	s.c.metrics.hedges.Inc()
	s.trace.Add("hedge", s.c.deps.Self, "a replica is slow")
	s.fetch(ctx)
	if i := s.core.spare(); i >= 0 {
		s.full = false // the slow one may be the one that has the object
		s.ask(ctx, i)
	}
}

func (s *getShell) call(ctx context.Context, i int, m readMessage) {
	s.core.replicas[i].asked = true
	to := s.core.replicas[i].node
	m.hint = s.core.replicas[i].fallback
	where := peer.LocalityOf(s.epochs, s.here, to)
	s.c.metrics.reads[where].Inc()
	if s.trace != nil {
		s.trace.Add("ask", to, s.asking(m.mode, where, to))
	}
	start, limit := time.Now(), replicaTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = deadline.Sub(start)
	}
	s.cancels = append(s.cancels, s.c.peers.CallAsync(to, EndpointRead, m.encode(), limit, func(b []byte, err error) {
		a := getAnswer{replica: i, err: err}
		if err == nil {
			a.answer, a.err = decodeAnswer(b)
			s.c.peers.Latency.Add(to, time.Since(start))
		} else if word := classify(err).word; word == wordTimeout {
			s.c.peers.Latency.AtLeast(to, time.Since(start))
		}
		select {
		case s.answers <- a:
		default:
			s.deliverLater(ctx, a)
		}
	}))
}

// deliverLater passes on an answer for which the channel has no room. The channel is sized without the candidates that a read adds later.
func (s *getShell) deliverLater(ctx context.Context, a getAnswer) {
	s.c.work.Go(func() {
		select {
		case s.answers <- a:
		case <-ctx.Done():
		case <-s.c.closing.Done():
		}
	})
}

func (s *getShell) hedgeAfter() time.Duration {
	after := minHedge
	for i := range s.core.replicas {
		if r := &s.core.replicas[i]; r.asked && r.state == pending {
			after = max(after, min(4*s.c.peers.Latency.Of(r.node), time.Second))
		}
	}
	return after
}

func (s *getShell) failures() []failure {
	var out []failure
	for i := range s.core.replicas {
		if s.core.replicas[i].state == failed {
			out = append(out, s.core.replicas[i].failure)
		}
	}
	return out
}

// tooFew is the error of a read that cannot be answered any more.
func (s *getShell) tooFew(ctx context.Context) error {
	// The calls end when the read's time does, and may tell so before its context does.
	if deadline, ok := ctx.Deadline(); ctx.Err() != nil || ok && !time.Now().Before(deadline) {
		return s.late(ctx)
	}
	q := s.fail(kindOf(s.failures()), "too few replicas could answer")
	if only := &s.core.replicas[0]; s.ring.NOf(s.key.Partition) == 1 && only.damaged() && only.answer.digest == (vclock.Digest{}) {
		q.Damaged, q.Reason = true, "the value is damaged, and no other node has a copy; a new write or a delete replaces it"
	}
	return q
}

func (s *getShell) late(ctx context.Context) error {
	return s.fail(ctxKind(ctx), "the time was over before enough replicas had answered")
}

func (s *getShell) fail(kind Kind, reason string) *QuorumError {
	parameter, required, got := s.core.missing()
	return &QuorumError{
		Kind: kind, Parameter: parameter, Required: required, Acked: got, N: s.n,
		Replicas: s.core.outcomes(s.c.name(s.epochs)), Reason: aboutRegion(s.region, reason),
	}
}
