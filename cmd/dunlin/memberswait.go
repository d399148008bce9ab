package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/stuck"
)

const (
	changePause = 500 * time.Millisecond
	// joinPatience is how long a replacement may stay outside the cluster while no change is under way.
	joinPatience = time.Minute
)

var errChangeContinues = errors.New("the change continues in the background; see dunlin status --watch")

// decidedChange is a change of the members that a command follows to its end.
type decidedChange struct {
	*streams
	cluster *client.Client
	asked   client.Change
	plan    client.Plan
	before  []client.Member
}

// finish returns nil when all that the operator has asked for is done. epoch is the one that was decided.
func (d decidedChange) finish(ctx context.Context, epoch uint64) error {
	epoch, members, err := d.await(ctx, epoch)
	if err != nil {
		return err
	}
	for _, m := range d.before {
		named := m.IsMember() && m.State != "removed" && (m.Name == d.asked.Node || m.ID == d.asked.Node)
		stays := slices.ContainsFunc(members, func(now client.Member) bool { return now.ID == m.ID && now.State == "member" })
		switch action := d.asked.Action; {
		case action == "replace" && named:
			if epoch, err = d.awaitHeir(ctx, epoch, m); err != nil {
				return err
			}
		case action == "leave" && named && stays:
			return fmt.Errorf("a later change has taken the leave back, so %s is still a member: keep it running, and ask again", m.Name)
		case (action == "replace" || action == "remove") && m.State == "leaving" && stays:
			fmt.Fprintf(d.err, "warning: %s was leaving, and is a member again; repeat dunlin leave %[1]s\n", m.Name)
		}
	}
	fmt.Fprintf(d.out, "done: epoch %d\n", epoch)
	return nil
}

// heirOf returns the name of the node that replaces old.
func (d decidedChange) heirOf(old client.Member) string { return cmp.Or(d.asked.With, old.Name) }

// awaitHeir waits until the node that replaces the member old holds its data, and returns the epoch then. Beside another change
// or without a vote, a replacement only removes old, and the new node joins in a later epoch.
func (d decidedChange) awaitHeir(ctx context.Context, epoch uint64, old client.Member) (uint64, error) {
	heir, called := d.heirOf(old), cmp.Or(d.asked.With, "the new one")
	for since, said := time.Now(), false; ; said = true {
		now, members, err := d.await(ctx, epoch)
		if err != nil {
			return 0, err
		}
		if slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == heir && m.ID != old.ID && m.State == "member" }) {
			return d.restoreRegion(ctx, now, old, members)
		}
		if now != epoch {
			epoch, since = now, time.Now()
		}
		if time.Since(since) > joinPatience {
			return 0, fmt.Errorf("the old %s is removed, but %s has not joined: start it, or see in dunlin status why it is not ready; "+
				"it then joins by itself", old.Name, called)
		}
		if !said {
			fmt.Fprintf(d.err, "the old %s is removed; waiting for %s to join\n", old.Name, called)
		}
		pauseChange(ctx)
	}
}

// warnOfRegion is for a command that ends before a replacement has ended. It names the step of restoreRegion, if that may be needed.
func (d decidedChange) warnOfRegion() {
	for _, old := range d.before {
		if d.asked.Action == "replace" && (old.Name == d.asked.Node || old.ID == d.asked.Node) && d.heldRegionAlone(old, d.before) {
			fmt.Fprintf(d.err, "warning: %s was the only member of its region; if the new node joins without partitions, "+
				"run dunlin region add %s\n", old.Name, old.Region)
		}
	}
}

// heldRegionAlone reports whether old held copies, and no member but old and its heir is in its region.
func (d decidedChange) heldRegionAlone(old client.Member, members []client.Member) bool {
	held := slices.ContainsFunc(d.plan.Nodes, func(n client.PlanShare) bool { return n.ID == old.ID && n.Before > 0 })
	shared := slices.ContainsFunc(members, func(m client.Member) bool {
		return m.Region == old.Region && m.IsMember() && m.Name != old.Name && m.Name != d.heirOf(old)
	})
	return old.Region != "" && held && !shared
}

// restoreRegion makes the region of old hold copies again, if the removal of its only member has ended that.
func (d decidedChange) restoreRegion(ctx context.Context, epoch uint64, old client.Member, members []client.Member) (uint64, error) {
	holds := slices.ContainsFunc(members, func(m client.Member) bool { return m.Region == old.Region && m.Partitions > 0 })
	if holds || !d.heldRegionAlone(old, members) {
		return epoch, nil
	}
	epoch, err := d.cluster.Apply(ctx, client.Change{Action: "add-region", Region: old.Region})
	if err != nil {
		return 0, fmt.Errorf("the new %s has joined, but holds no copies; run dunlin region add %s: %w", d.heirOf(old), old.Region, plain(err))
	}
	epoch, _, err = d.await(ctx, epoch)
	return epoch, err
}

// await prints how far the change to an epoch is, until no older epoch lives. It returns the newest epoch and the members then.
func (d decidedChange) await(ctx context.Context, epoch uint64) (uint64, []client.Member, error) {
	last := ""
	var waiting stuck.Detector
	for {
		t, err := d.cluster.Transfers(ctx)
		ended := err == nil && t.Epoch >= epoch && !t.Changing
		var members []client.Member
		if ended {
			members, err = d.cluster.Members(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return 0, nil, errChangeContinues
		case err != nil && d.asked.Action == "leave" && strings.Contains(err.Error(), "this node has left the cluster"):
			return epoch, nil, nil // the asked node is the one that has left
		case err != nil:
			return 0, nil, plain(err)
		case ended:
			return t.Epoch, members, nil
		}
		if line := "waiting for those " + strings.Join(t.WaitingFor, "; "); line != last && len(t.WaitingFor) > 0 {
			fmt.Fprintln(d.err, line)
			last = line
		}
		if err := waiting.Change(ctx, d.cluster, t); err != nil {
			advice := "it continues when the member is back, or after dunlin remove; see dunlin status --watch"
			if errors.Is(err, stuck.ErrNoQuorum) {
				advice = "compare dunlin status at several nodes"
			}
			return 0, nil, fmt.Errorf("the change to epoch %d has not finished: %w; %s", t.Epoch, err, advice)
		}
		pauseChange(ctx)
	}
}

func pauseChange(ctx context.Context) {
	select {
	case <-time.After(changePause):
	case <-ctx.Done():
	}
}
