package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
)

const (
	planSurvey     = time.Second // how long a plan waits for the reports of the disks
	namedShortages = 3           // how many nodes a plan names that lack room
)

// diskReport returns nil for a store without a disk. e is nil on a node that is no member.
func diskReport(store *storage.Store, e *ring.Epochs, self ring.NodeID) *survey.Disk {
	if store.Status().Total == 0 {
		return nil
	}
	space := store.Space()
	disk := &survey.Disk{Data: space.Data, Room: space.Room}
	if e == nil {
		return disk
	}
	disk.Groups = make([]survey.Group, e.Partitions()/e.Q())
	for p, bytes := range space.Partitions[:min(len(space.Partitions), e.Partitions())] {
		switch g := &disk.Groups[p/e.Q()]; {
		case e.Reading().IsPrimary(p, self):
			g.Whole, g.Bytes = g.Whole+1, g.Bytes+bytes
		case e.Newest().IsPrimary(p, self):
			g.Copied += bytes
		}
	}
	return disk
}

// roomCosts asks the nodes for their room, and returns a warning if a change would fill a disk.
func (m membership) roomCosts(ctx context.Context, c admin.MemberChange, then *ring.Ring) []string {
	ctx, cancel := context.WithTimeout(ctx, planSurvey)
	defer cancel()
	found := m.n.surveyor.Take(ctx)
	if found.Epochs == nil || c.Action != string(epochs.ActionBucket) {
		return describeShortages(c, found.Shortages(then))
	}
	now := found.Epochs.Reading()
	var own []int
	for p, end := now.PartitionsOf(c.Bucket); p < end; p++ {
		if now.IsPrimary(p, m.n.self()) {
			own = append(own, p)
		}
	}
	sums, counted := m.n.store.NewMeter().Count([]string{c.Bucket}, own, now.Partitions())
	each := m.n.store.Space().Packing * float64(sums[0].Bytes) / float64(max(len(counted), 1))
	return describeShortages(c, found.BucketShortages(then, c.Bucket, each))
}

func describeShortages(c admin.MemberChange, short []survey.Shortage) []string {
	if len(short) == 0 {
		return nil
	}
	var nodes []string
	for _, s := range short[:min(len(short), namedShortages)] {
		nodes = append(nodes, s.String())
	}
	if len(short) > len(nodes) {
		nodes = append(nodes, fmt.Sprintf("%d nodes lack room in all", len(short)))
	}
	advice := "First enlarge the disks, or add a node"
	switch action := epochs.Action(c.Action); {
	case action == epochs.ActionRemove && (c.Force || strings.Contains(c.Node, ",")):
		advice = "Enlarge the disks, or start new, empty nodes right after the removal"
	case action == epochs.ActionRemove:
		advice = fmt.Sprintf("Enlarge the disks, or start a new, empty node and run `dunlin replace %s --with NEW` instead", c.Node)
	case action == epochs.ActionReplace, action == epochs.ActionJoin:
		advice = "First enlarge the disks"
	}
	return []string{fmt.Sprintf("the change may fill disks, and writes then fail: %s. %s", strings.Join(nodes, "; "), advice)}
}
