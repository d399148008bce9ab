package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/workload"
	"github.com/dunlindb/dunlin/ring"
)

const (
	followedStream = 1 << 22
	// trustedSkew is the most that clocks are off in schedules with followers. A new cursor trusts clocks to within an hour.
	trustedSkew = 5 * time.Minute
)

// drawFollowers draws followers of buckets, beside all other faults.
func (p *Plan) drawFollowers(r *rand.Rand) {
	if p.Skew <= trustedSkew {
		p.FollowPause = time.Duration(500+r.IntN(3500)) * time.Millisecond
	}
}

// followed chooses the buckets that have a follower: that with siblings, and one of the others.
func (p *Plan) followed(o workload.Options) []string {
	if p.FollowPause == 0 {
		return nil
	}
	all := o.AllBuckets()
	if len(all) == 1 {
		return all
	}
	return []string{all[0], all[1+rand.New(rand.NewPCG(p.Seed, followedStream)).IntN(len(all)-1)]}
}

// endCursors tells the checker that something may have ended all cursors, between from and now.
func (w *world) endCursors(from time.Duration, format string, args ...any) {
	span := checker.Span{From: from, To: w.workload.Since()}
	w.history.AddBreak(checker.Break{Span: span, Losses: 2, What: fmt.Sprintf(format, args...)})
}

// noteStart records a break if the member's previous start had no room to store the runs of its logs. They may begin anew now.
func (m *member) noteStart() {
	m.mu.Lock()
	hadNoRoom := m.noRoom
	m.noRoom = m.free <= 1<<30
	m.mu.Unlock()
	if hadNoRoom && m.w.workload != nil {
		m.w.endCursors(m.w.workload.Since(), "%s starts again after a start with a full disk", m.name)
	}
}

// noteBreaks records what the live epochs of a node mean for cursors. A break lasts from the first node that prepares for it to the
// last. The caller holds w.mu.
func (w *world) noteBreaks(e *ring.Epochs) {
	if w.plan.FollowPause == 0 {
		return
	}
	note := func(losses int, format string, args ...any) {
		what := fmt.Sprintf(format, args...)
		b, ok := w.breaks[what]
		if !ok {
			b = &checker.Break{Span: checker.Span{From: w.since()}, Losses: losses, What: what}
			w.breaks[what] = b
		}
		b.To = w.since()
	}
	rings := e.Rings()
	for i, r := range rings {
		now := r.Layout()
		if len(now.Lineages) > 0 && w.breaks[fmt.Sprint("forced ", now.Lineages)] == nil {
			note(2, "forced %v", now.Lineages)
		}
		if i == 0 {
			continue
		}
		before := rings[i-1].Layout()
		for _, m := range before.Members {
			if _, stays := now.Member(m.ID); !stays {
				note(1, "epoch %d is without %s (%s)", now.Epoch, m.Name, m.ID)
			}
		}
		for _, region := range before.HoldingRegions() {
			if len(before.MembersIn(region)) == 1 || !slices.Contains(now.HoldingRegions(), region) {
				note(2, "epoch %d drops the region %q, or ends its only copy", now.Epoch, region)
			}
		}
	}
}

// reportBreaks gives the breaks to the checker, whose time begins with the workload.
func (w *world) reportBreaks() {
	if w.workload == nil {
		return
	}
	early := w.since() - w.workload.Since()
	for _, b := range w.breaks {
		b.From, b.To = b.From-early, b.To-early
		w.history.AddBreak(*b)
	}
}
