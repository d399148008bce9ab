// Package selfheal does the work of --heal-after: it times the wait, reports to surveys, and proposes what internal/node/giveup decides.
// It also keeps the cluster's pause and the record of the latest healing.
//
// The package changes the layout only by the members' ordinary vote, and never by force. A node without the setting proposes nothing.
// The goroutines are one loop and that of internal/catalog/spread; Close waits for both.
package selfheal

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/node/giveup"
	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	lookEvery     = time.Second
	surveyTimeout = 3 * time.Second
	// proposeTimeout bounds the age of a survey at the vote.
	proposeTimeout = 10 * time.Second
)

// Deps are what a Keeper needs of its node. All fields are required.
type Deps struct {
	After      time.Duration // 0: this node agrees to no healing
	Self       ring.Member   // by the node's settings
	Partitions int           // the same

	Cluster *cluster.Cluster
	Syncer  *antientropy.Syncer
	Records spread.Deps
	Ready   func() error
	BadDisk func() bool // the disk is stalled, failing or full
	Survey  func(context.Context) survey.Result
	Hinted  func() []ring.NodeID // the targets of this node's hints, also of dropped ones
	Events  *events.List
	Log     *slog.Logger
	Now     func() time.Time // the wall clock, for records only
}

// Keeper is one node's part in healing. It is safe for concurrent use.
type Keeper struct {
	Deps
	records *spread.Table[record]
	stop    context.CancelFunc
	running sync.WaitGroup
	filled  atomic.Bool

	mu       sync.Mutex
	pausedAt time.Time // when this node last found healing paused

	// Only the loop uses the rest.
	kicked   time.Time            // the end of the wait for which the comparisons were begun
	missed   map[ring.NodeID]bool // members that this process has found dead
	reported string               // the latest warning
}

// New loads the records. It starts nothing.
func New(d Deps) (*Keeper, error) {
	records, err := spread.New(d.Records, recordKind)
	k := &Keeper{Deps: d, records: records, missed: map[ring.NodeID]bool{}}
	k.filled.Store(k.inOldestEpoch())
	return k, err
}

// Handlers returns the handlers of other nodes' calls, by endpoint.
func (k *Keeper) Handlers() map[string]peer.Handler { return k.records.Handlers() }

// Enabled implements admin.SelfHealing.
func (k *Keeper) Enabled() bool { return k.After > 0 }

// Start begins the loop. Call it once.
func (k *Keeper) Start() {
	k.records.Start()
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(lookEvery):
			}
			k.checkFilled(ctx)
			if k.Enabled() {
				k.look(ctx)
				k.announce()
			}
		}
	})
}

// Close stops what Start began, and waits.
func (k *Keeper) Close() {
	k.stop()
	k.running.Wait()
	k.records.Close()
}

// wait returns the dead members, and the end of this node's wait by the monotonic clock. The wait begins anew when this process starts,
// when a member comes or goes, and when a pause ends.
func (k *Keeper) wait(e *ring.Epochs) (dead []ring.NodeID, end time.Time) {
	k.mu.Lock()
	if paused, _ := k.pause(); paused {
		k.pausedAt = time.Now()
	}
	since := k.pausedAt
	k.mu.Unlock()
	for _, m := range k.Cluster.Members() {
		if _, member := e.Member(m.ID); !member || e.Removed(m.ID) {
			continue
		}
		if !m.Alive {
			dead = append(dead, m.ID)
		}
		if m.Since.After(since) {
			since = m.Since
		}
	}
	return dead, since.Add(k.After)
}

// Report returns this node's part of a survey, or nil without the setting.
func (k *Keeper) Report() *survey.Healing {
	if !k.Enabled() {
		return nil
	}
	h := &survey.Healing{After: k.After}
	h.Paused, h.PausedUntil = k.pause()
	e := k.Cluster.Epochs()
	if e == nil {
		h.Region, h.Zone, h.Weight, h.Partitions = k.Self.Region, k.Self.Zone, k.Self.Weight, k.Partitions
		h.BadDisk = k.BadDisk()
		return h
	}
	dead, end := k.wait(e)
	h.Epoch, h.Misses, h.Left = e.Newest().Epoch(), dead, k.After
	if len(dead) > 0 {
		h.Left, h.Compared = max(time.Until(end), 0), k.Syncer.ComparedSince(end)
		h.Hints, h.Voteless = slices.ContainsFunc(k.Hinted(), k.Cluster.Alive), k.Cluster.Voteless() != ""
	}
	return h
}

// look sends nothing until this node's own wait has ended.
func (k *Keeper) look(ctx context.Context) {
	e := k.Cluster.Epochs()
	if e == nil {
		return
	}
	dead, end := k.wait(e)
	for _, id := range dead {
		k.missed[id] = true
	}
	if len(dead) == 0 || time.Now().Before(end) {
		k.reported = ""
		return
	}
	if !k.kicked.Equal(end) {
		k.kicked = end
		for _, id := range k.Records.Alive() {
			k.Syncer.Kick(id)
		}
	}
	// A healing needs every live member, so nothing is gained by a second proposer.
	voters := e.Newest().Members()
	if i := slices.IndexFunc(voters, func(m ring.Member) bool { return k.Cluster.Alive(m.ID) }); i >= 0 && voters[i].ID == k.Self.ID {
		k.heal(ctx)
	}
}

func (k *Keeper) survey(ctx context.Context) survey.Result {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	return k.Survey(ctx)
}

func (k *Keeper) heal(ctx context.Context) {
	found := k.survey(ctx)
	if found.Epochs == nil || ctx.Err() != nil {
		return
	}
	switch v := giveup.Decide(found); {
	case v.Due():
		if err := k.propose(ctx, found.Epochs, v); err != nil && ctx.Err() == nil {
			k.logHold("vote", err.Error())
		}
	case v.Hold != nil && v.Hold.Guard != giveup.Uncompared: // every healing waits briefly for the comparisons
		k.logHold(string(v.Hold.Guard), v.Hold.Reason)
	}
}

func (k *Keeper) logHold(cause, reason string) {
	if cause != k.reported {
		k.reported = cause
		k.Log.Warn("the copies of a dead member are not restored; start the member, or see dunlin status", "op", "heal", "err", reason)
	}
}

var errOvertaken = errors.New("the cluster has changed since the survey")

func (k *Keeper) propose(ctx context.Context, judged *ring.Epochs, v giveup.Verdict) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	lost := v.Down[0]
	if _, err := k.write(ctx, record{name: healingRecord, id: lost.ID.String(), member: lost.Name, spare: v.Spare}); err != nil {
		return err
	}
	_, err := k.Cluster.Change(ctx, "give up "+lost.Name, func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) {
		if _, end := k.wait(judged); !end.Equal(k.kicked) || newest.Hash() != judged.Newest().Layout().Hash() {
			return ring.Layout{}, errOvertaken
		}
		return v.Next, nil
	})
	if errors.Is(err, cluster.ErrNotPrepared) || errors.Is(err, errOvertaken) {
		return nil
	}
	return err
}

// announce reports a healing once, on each member that has agreed to it.
func (k *Keeper) announce() {
	r, id, known := k.lastHealing()
	if !known || !k.missed[id] {
		return
	}
	clear(k.missed)
	k.Events.Add(events.Healing, r.member, r.member+" was given up after --heal-after, and "+heirs(r.spare))
	k.Log.Info("gave up a dead member after --heal-after", "op", "heal", "peer", id, "member", r.member, "spare", r.spare)
}
