// Package stuck ends a command's wait for work that needs a member which is down, or whose disk is sick.
//
// It knows the cluster through package client only, and owns no goroutine.
package stuck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	// grace is how long work may wait for a member that counts as dead. Gossip corrects a false verdict sooner.
	grace = 5 * time.Second
	// sickGrace is the same for a sick disk, which may only be slow. It begins anew with each object that a member receives.
	sickGrace = 30 * time.Second
	// askEvery is the least time between two overviews.
	askEvery = time.Second
)

// ErrNoQuorum is wrapped by the error of a wait that only a node without a quorum has reported. That node may be the one at fault.
var ErrNoQuorum = errors.New("that node has no quorum, and may itself be cut off")

// Cluster has one node ask all members.
type Cluster interface {
	Overview(context.Context) (client.Overview, error)
}

// Detector follows one piece of work. The caller gives it each report of progress. The zero value is ready for use.
type Detector struct {
	asked    time.Time
	kind     obstacleKind // of the latest overview
	since    time.Time    // the first of the overviews in a row that showed that kind
	compared int64        // keys, in the latest report of a repair
	received int64        // objects of all members, in the latest overview
}

type obstacleKind int

const (
	none obstacleKind = iota
	deadMember
	sickDisk
	noQuorum
)

// Change returns an error that names the members for which a change of the layout has been waiting in vain.
func (d *Detector) Change(ctx context.Context, c Cluster, t client.Transfers) error {
	if t.WaitingForMembers == nil {
		return d.check(ctx, c, awaitedOfOlderNode(t))
	}
	return d.check(ctx, c, t.WaitingForMembers)
}

// Repair returns an error that names the members for which a repair has been waiting, once it has nothing else to do.
func (d *Detector) Repair(ctx context.Context, c Cluster, r client.Repair) error {
	if r.KeysCompared != d.compared || r.State != "running" {
		d.compared, d.kind = r.KeysCompared, none
	}
	return d.check(ctx, c, r.WaitingFor)
}

func (d *Detector) check(ctx context.Context, c Cluster, awaited []string) error {
	if len(awaited) == 0 {
		d.kind = none
		return nil
	}
	if time.Since(d.asked) < askEvery {
		return nil
	}
	d.asked = time.Now()
	overview, _ := c.Overview(ctx) // if no node answers, the caller's next request fails, too
	kind, err := obstacle(overview, awaited)
	var received int64
	for _, m := range overview.Members {
		if m.Transfers != nil {
			received += m.Transfers.Objects
		}
	}
	if kind != d.kind || kind == sickDisk && received != d.received {
		d.kind, d.since = kind, time.Now()
	}
	d.received = received
	if waited := time.Since(d.since); waited < grace || kind == sickDisk && waited < sickGrace {
		return nil
	}
	return err
}

// obstacle finds the awaited members that cannot do their part.
func obstacle(o client.Overview, awaited []string) (obstacleKind, error) {
	var dead, sick []string
	for _, name := range awaited {
		has := func(f func(client.MemberReport) bool) bool {
			return slices.ContainsFunc(o.Members, func(m client.MemberReport) bool { return m.Name == name && f(m) })
		}
		switch {
		case has(hasSickDisk):
			sick = append(sick, name)
		case has(func(m client.MemberReport) bool { return m.Alive }): // while a member is replaced, a dead node has its name, too
		case has(func(m client.MemberReport) bool { return !m.Alive }):
			dead = append(dead, name)
		}
	}
	switch {
	case len(dead) > 0 && !hasQuorum(o):
		return noQuorum, fmt.Errorf("it waits for %s, which %s does not reach; %w", strings.Join(dead, ", "), o.Node, ErrNoQuorum)
	case len(dead) == 1:
		return deadMember, fmt.Errorf("it waits for %s, which is down", dead[0])
	case len(dead) > 1:
		return deadMember, fmt.Errorf("it waits for %s, which are down", strings.Join(dead, ", "))
	case len(sick) > 0:
		return sickDisk, fmt.Errorf("it waits for %s, whose disk is stalled or failing", strings.Join(sick, ", "))
	}
	return none, nil
}

// hasSickDisk is false if most disks are slow, since the members stay ready then.
func hasSickDisk(m client.MemberReport) bool {
	sick := slices.Contains(m.Sickness, "disk_stalled") || slices.Contains(m.Sickness, "disk_failing")
	return sick && m.Ready != nil && !*m.Ready
}

// hasQuorum reports whether most members have answered the node just now. Gossip is too slow: a node that is cut off holds
// some members for alive for many seconds.
func hasQuorum(o client.Overview) bool {
	answered := 0 // less the silent ones
	for _, m := range o.Members {
		switch {
		case !m.IsMember() || m.State == "removed":
		case m.Alive && m.Ready != nil:
			answered++
		default:
			answered--
		}
	}
	return answered > 0
}
