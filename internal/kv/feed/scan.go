package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// patience is how long a page waits for members that it can do without.
	patience = time.Second
	// aheadPatience is the same while the node reads ahead. That answer is large, and serves many pages.
	aheadPatience = 3 * time.Second
	// shakyPatience is the patience with members that have failed lately. It lets one that is well again answer with the others.
	shakyPatience = 20 * time.Millisecond
	// clockSlack is how far before a cursor's birth a member without a position is read (rule 6).
	clockSlack = time.Hour
)

var errSilent = errors.New("no answer")

// scan is what one member has answered.
type scan struct {
	member ring.Member
	reply
	err error
}

// Handlers returns the handlers of other nodes' calls, by endpoint.
func (s *Service) Handlers() map[string]peer.Handler {
	return map[string]peer.Handler{endpointScan: s.handleScan}
}

func (s *Service) handleScan(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	q, err := decodeQuestion(body)
	if err != nil {
		return nil, err
	}
	page, err := s.answer(ctx, from, q)
	switch {
	case err == nil && q.recent:
		return page.encode(messageFormat), nil
	case err == nil:
		return page.encode(firstFormat), nil
	}
	for code, refusal := range refusals {
		if errors.Is(err, refusal) {
			return nil, peer.WithCode(code, err)
		}
	}
	return nil, err
}

// answer scans this node's log. The watch comes first, so that an entry is either in the scan or causes a wake (rule 16).
func (s *Service) answer(ctx context.Context, from ring.NodeID, q question) (reply, error) {
	if q.watch {
		s.deps.Watch.Add(watch.Key{Bucket: q.Bucket, Prefix: q.Prefix}, from)
	}
	page, err := s.deps.ScanLog(ctx, q.LogScan)
	return reply{page, s.deps.Now().UnixMilli()}, err
}

func (r *pager) ask(ctx context.Context, id ring.NodeID, q question) (reply, error) {
	switch {
	case id == r.deps.Self:
		return r.answer(ctx, id, q)
	case r.epochs.Removed(id) || !r.deps.Peers.Alive(id):
		return reply{}, errSilent
	}
	body, err := r.deps.Peers.CallWhileAlive(ctx, id, endpointScan, q.encode())
	if refusal := refusals[peer.CodeOf(err)]; refusal != nil {
		return reply{}, refusal
	}
	if err != nil {
		return reply{}, err
	}
	page, err := decodeReply(body)
	if err == nil && q.Ahead {
		r.slow.keep(id, q.LogScan, page)
	}
	return page, err
}

// arrival is the scan of the member with an index.
type arrival struct {
	index int
	scan
}

// scanAll asks each member from its position on. It fails if a member refuses, or if a partition lacks a majority.
func (r *pager) scanAll(ctx context.Context, end bool) ([]scan, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g := gathering{pager: r, scans: make([]scan, len(r.members)), open: map[int]bool{}, patience: patience}
	arrivals := make(chan arrival, len(r.members))
	for i, m := range r.members {
		q := r.question(m.ID, end)
		if page, ok := r.slow.recall(m.ID, q.LogScan); ok {
			g.scans[i] = scan{member: m, reply: page}
			g.answered++
			continue
		}
		if q.Ahead = r.cursor.stage == catchingUp && m.ID != r.deps.Self && r.slow.isSlow(m.ID); q.Ahead {
			g.patience = aheadPatience
		}
		g.scans[i], g.open[i] = scan{member: m, err: errSilent}, r.deps.Peers.Trusted(m.ID)
		wg.Go(func() {
			page, err := r.ask(ctx, m.ID, q)
			arrivals <- arrival{i, scan{m, page, err}}
		})
	}
	if err := g.await(arrivals, end); err != nil {
		return nil, err
	}
	if names := missing(g.scans); len(names) > 0 && !r.covered(g.scans) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: some keys lack a majority without the logs of %s", ErrUnavailable, strings.Join(names, ", "))
	}
	return g.scans, nil
}

// gathering waits for the scans of one page (rules 16 and 20).
type gathering struct {
	*pager
	scans    []scan
	open     map[int]bool // the members that have yet to answer, by index, and whether each is trusted
	answered int
	majority time.Time // when most members had answered
	patience time.Duration
}

// await returns when all members have answered, or when the page can do without the others and its patience is over.
func (g *gathering) await(arrivals <-chan arrival, end bool) error {
	timer, late, hurried := time.NewTimer(min(g.patience, g.Timeout/2)), false, false
	defer timer.Stop()
	for len(g.open) > 0 && (!late || !g.covered(g.scans)) {
		select {
		case a := <-arrivals:
			if err := refusalOf(a.scan, end); err != nil {
				return err
			}
			if g.add(a); !late && !hurried && !g.awaitsAny() {
				hurried = true
				timer.Reset(shakyPatience)
			}
		case <-timer.C:
			late = true
		}
	}
	for i := range g.open {
		if !hurried {
			g.slow.noteLate(g.members[i].ID)
		}
	}
	return nil
}

func (g *gathering) add(a arrival) {
	g.scans[a.index] = a.scan
	if delete(g.open, a.index); a.err != nil {
		return
	}
	if g.answered++; g.majority.IsZero() && g.answered > len(g.scans)/2 {
		g.majority = time.Now()
	}
	var lag time.Duration
	if !g.majority.IsZero() {
		lag = time.Since(g.majority)
	}
	g.slow.noteAnswer(a.member.ID, lag)
}

// awaitsAny reports whether a member that has yet to answer is worth the page's patience. A member that has missed a page lately is
// not, while the other logs have more.
func (g *gathering) awaitsAny() bool {
	backlog := slices.ContainsFunc(g.scans, func(sc scan) bool { return sc.err == nil && sc.More })
	for i, trusted := range g.open {
		if trusted && (!backlog || !g.slow.isLate(g.members[i].ID)) {
			return true
		}
	}
	return false
}

func (r *pager) question(id ring.NodeID, end bool) question {
	member := memberTag(id)
	q := question{watch: r.watch, recent: true, LogScan: replica.LogScan{
		Bucket: r.Bucket, Prefix: r.Prefix, From: r.cursor.positions[member], Epoch: r.cursor.epoch,
		AllRegions: r.region == "", End: end, Limit: min(r.Limit, replica.MaxLogEntries), Pin: r.until.lacks(member),
	}}
	if r.cursor.born != 0 {
		q.Since = time.Unix(r.cursor.born, 0).Add(-clockSlack).UnixMilli()
		// A member with a position refuses the cursor if the feed was off meanwhile. So another member's log may be younger (rule 6).
		q.Young = slices.ContainsFunc(r.members, func(m ring.Member) bool { return r.cursor.positions[memberTag(m.ID)].Run != 0 })
	}
	return q
}

// refusalOf returns the error of the page if a member has refused its scan. A new cursor cannot start over (rule 12).
func refusalOf(sc scan, newCursor bool) error {
	for _, refusal := range refusals {
		switch {
		case !errors.Is(sc.err, refusal):
		case newCursor:
			return fmt.Errorf("%w: no cursor can begin until the change of members has ended", ErrUnavailable)
		default:
			return startOver(fmt.Sprintf("%v, says %s", refusal, sc.member.Name))
		}
	}
	return nil
}

// missing names the silent members, sorted.
func missing(scans []scan) (names []string) {
	for _, sc := range scans {
		if sc.err != nil {
			names = append(names, sc.member.Name)
		}
	}
	slices.Sort(names)
	return names
}
