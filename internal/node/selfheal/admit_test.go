package selfheal

import (
	"context"
	"errors"
	"testing"

	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/ring"
)

func TestOnlyAFarTooSmallDiskIsRefused(t *testing.T) {
	old, node := ring.Member{ID: ring.NodeID{1}, Name: "n1", Weight: 1}, ring.Member{ID: ring.NodeID{2}, Name: "n2", Weight: 1}
	l := ring.Layout{Cluster: "test", ClusterID: [16]byte{1}, Epoch: 1, Partitions: 16, N: 3, Members: []ring.Member{old}}
	now, ringErr := ring.New(l, l.N)
	next, nextErr := l.Next(ring.Change{Join: []ring.Member{node}})
	e, err := ring.NewEpochs([]*ring.Ring{now}, 1, nil)
	if err := errors.Join(ringErr, nextErr, err); err != nil {
		t.Fatal(err)
	}
	reports := func(m ring.Member, disk *survey.Disk) map[ring.NodeID]survey.Member {
		return map[ring.NodeID]survey.Member{m.ID: {Report: survey.Report{Disk: disk}}}
	}
	for disk, admitted := range map[*survey.Disk]bool{{Room: 5 << 30}: false, {Room: 9 << 30}: true, nil: true} { // nil: an older program
		k := Keeper{Deps: Deps{Survey: func(context.Context) survey.Result {
			return survey.Result{Epochs: e, Members: reports(old, &survey.Disk{Data: 10 << 30}), Waiting: reports(node, disk)}
		}}}
		if err := k.CheckDisk(t.Context(), node, next); (err == nil) != admitted {
			t.Errorf("%+v: %v", disk, err)
		}
	}
}
