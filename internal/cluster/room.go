package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointFull takes the report that the sender lacks room for its part of an epoch.
const EndpointFull = "layout.full"

// ErrNoRoom is wrapped by the error of Config.Incomplete while a node with a full disk has still to be filled.
var ErrNoRoom = errors.New("the disk is full")

const (
	fullVersion = 1
	fullEvery   = time.Second     // how often a member repeats its report
	fullFor     = 5 * time.Second // how long a report counts
	// capOverlap stands for release 0.5. A join overlaps a change only if no member is older.
	capOverlap = CapQuotas
)

type fullReport struct {
	epoch uint64
	at    time.Time
}

// Room is a node's view of a change that waits for room on disks (ROOM.md).
type Room struct{ c *Cluster }

// RoomOf returns the view of the node c.
func RoomOf(c *Cluster) Room { return Room{c} }

// report sends a report to all members while this node lacks room for a change. It returns when ctx ends.
func (r Room) report(ctx context.Context) {
	c := r.c
	defer c.running.Done()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(fullEvery):
		}
		s := c.live()
		if len(s.Layouts) < 2 || c.peersRPC == nil || !errors.Is(c.Incomplete(), ErrNoRoom) {
			continue
		}
		epoch := s.Newest().Epoch
		r.noteFull(c.cfg.Self, epoch)
		for _, id := range s.WaitedFor() {
			if id != c.cfg.Self && c.Alive(id) {
				c.spawn(func() {
					ctx, cancel := context.WithTimeout(ctx, voteTimeout)
					defer cancel()
					_, _ = c.peersRPC.Call(ctx, id, EndpointFull, wire.Marshal(fullVersion, &epoch)) // older programs refuse it
				})
			}
		}
	}
}

func (r Room) serveFull(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	var epoch uint64
	if err := wire.UnmarshalFormats(body, []any{fullVersion, &epoch}); err != nil {
		return nil, fmt.Errorf("report of a full disk: %w", err)
	}
	r.noteFull(from, epoch)
	return nil, nil
}

func (r Room) noteFull(id ring.NodeID, epoch uint64) {
	c := r.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.full == nil {
		c.full = map[ring.NodeID]fullReport{}
	}
	c.full[id] = fullReport{epoch, time.Now()}
	maps.DeleteFunc(c.full, func(id ring.NodeID, _ fullReport) bool { return !c.state.Member(id) })
}

// full lists the members that lack room for the newest epoch.
func (r Room) full() (out []ring.NodeID) {
	c := r.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, report := range c.full {
		if report.epoch == c.layout.Epoch && c.state.Table[id].Sync < report.epoch && time.Since(report.at) < fullFor {
			out = append(out, id)
		}
	}
	return out
}

// planner returns a Planner that lets new nodes relieve the full members.
func (r Room) planner() epochs.Planner {
	p := r.c.planner()
	if full := r.full(); len(full) > 0 && r.c.Able(capOverlap) {
		p.Full = full
	}
	return p
}

// Advice names the members that lack room for the change under way, and says what helps. It is empty if there are none.
func (r Room) Advice() string {
	full, s := r.full(), r.c.live()
	names := r.c.names(full)
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	if len(slices.DeleteFunc(s.WaitedFor(), r.c.Alive)) > 0 { // no node can join, and stopping another one could cost the majority
		return fmt.Sprintf("the change waits for room on %s: first start or replace the members that do not answer", strings.Join(names, ", "))
	}
	where, other := "", ""
	if s.Newest().HasRegions() {
		where = " in the same region"
	}
	if slices.ContainsFunc(full, func(id ring.NodeID) bool { _, old := s.Layouts[0].Member(id); return !old }) {
		other = ". If a joining node is too small for any share, run dunlin cancel; if that is refused, stop and remove the node"
	}
	return fmt.Sprintf("the change waits for room on %s: start a new, empty node%s, or enlarge the disks%s",
		strings.Join(names, ", "), where, other)
}

// Needless lists the partitions that this node may empty although a live epoch gives them to it. The list is empty while a member is
// down, because that member may be lost. The caller must keep Prepare from returning until it has emptied them.
func (r Room) Needless() []int {
	c := r.c
	s, e := c.live(), c.Epochs()
	if e == nil || !s.SkipsBetween() || e.Base().Epoch() != s.Layouts[0].Epoch {
		return nil
	}
	newest := s.Newest().Epoch
	down := slices.DeleteFunc(s.WaitedFor(), c.Alive)
	if e.Newest().Epoch() != newest || c.Heard() != newest || len(down) > 0 {
		return nil
	}
	return slices.DeleteFunc(e.Held(c.cfg.Self), func(p int) bool { return !e.Abandoned(p, c.cfg.Self) })
}
