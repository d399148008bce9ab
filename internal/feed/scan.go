package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/watch"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// patience is how long a page waits for members that it can do without.
	patience = time.Second
	// shakyPatience is the same for members that have failed lately. It lets one that is well again answer with the others.
	shakyPatience = 20 * time.Millisecond
	// clockSlack is how far before a cursor's birth a member without a position is read (rule 6).
	clockSlack = time.Hour
)

var errSilent = errors.New("no answer")

// scan is what one member has answered.
type scan struct {
	member ring.Member
	replica.LogPage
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
	if err == nil {
		return encodeLogPage(page), nil
	}
	for code, refusal := range refusals {
		if errors.Is(err, refusal) {
			return nil, peer.WithCode(code, err)
		}
	}
	return nil, err
}

// answer scans this node's log. The watch comes first, so that an entry is either in the scan or causes a wake (rule 16).
func (s *Service) answer(ctx context.Context, from ring.NodeID, q question) (replica.LogPage, error) {
	if q.watch {
		s.deps.Watch.Add(watch.Key{Bucket: q.Bucket}, from)
	}
	return s.deps.ScanLog(ctx, q.LogScan)
}

func (r *pager) ask(ctx context.Context, id ring.NodeID, q question) (replica.LogPage, error) {
	switch {
	case id == r.deps.Self:
		return r.answer(ctx, id, q)
	case r.epochs.Removed(id) || !r.deps.Peers.Alive(id):
		return replica.LogPage{}, errSilent
	}
	body, err := r.deps.Peers.CallWhileAlive(ctx, id, endpointScan, q.encode())
	if refusal := refusals[peer.CodeOf(err)]; refusal != nil {
		return replica.LogPage{}, refusal
	}
	if err != nil {
		return replica.LogPage{}, err
	}
	return decodeLogPage(body)
}

// scanAll asks each member from its position on. It fails if a member refuses, or if a partition lacks a majority.
func (r *pager) scanAll(ctx context.Context, end bool) ([]scan, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		index int
		scan
	}
	scans, answers := make([]scan, len(r.members)), make(chan answer, len(r.members))
	for i, m := range r.members {
		scans[i] = scan{member: m, err: errSilent}
		q := r.question(m.ID, end)
		wg.Go(func() {
			page, err := r.ask(ctx, m.ID, q)
			answers <- answer{i, scan{m, page, err}}
		})
	}
	timer, late := time.NewTimer(min(patience, r.Timeout/2)), false
	defer timer.Stop()
	trusted, trustedOpen := make([]bool, len(scans)), 0
	for i, m := range r.members {
		if trusted[i] = r.deps.Peers.Trusted(m.ID); trusted[i] {
			trustedOpen++
		}
	}
	for open := len(scans); open > 0 && (!late || !r.covered(scans)); {
		select {
		case a := <-answers:
			if err := refusalOf(a.scan, end); err != nil {
				return nil, err
			}
			scans[a.index] = a.scan
			open--
			if trusted[a.index] {
				if trustedOpen--; trustedOpen == 0 && !late {
					timer.Reset(shakyPatience)
				}
			}
		case <-timer.C:
			late = true
		}
	}
	if names := missing(scans); len(names) > 0 && !r.covered(scans) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: some keys lack a majority without the logs of %s", ErrUnavailable, strings.Join(names, ", "))
	}
	return scans, nil
}

func (r *pager) question(id ring.NodeID, end bool) question {
	q := question{watch: r.watch, LogScan: replica.LogScan{
		Bucket: r.Bucket, Prefix: r.Prefix, From: r.cursor.positions[memberTag(id)], Epoch: r.cursor.epoch,
		AllRegions: r.region == "", End: end, Limit: min(r.Limit, replica.MaxLogEntries),
	}}
	if r.cursor.born != 0 {
		q.Since = time.Unix(r.cursor.born, 0).Add(-clockSlack).UnixMilli()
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
