package admin_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/ring"
)

// forecaster returns the handlers of a node that holds no hints, and whose peers have measured nothing.
func forecaster(t *testing.T, writes []staleness.Write) (*admin.API, *apitest.Node) {
	n := apitest.NewNode(t, time.Now)
	n.Healing.NoHints, n.Measured.Writes = true, writes
	n.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) { return []byte("{}"), nil }
	return admin.New(admin.Deps{
		Self: apitest.Self, Cluster: n.Cluster, Healing: n.Healing, Peers: n.Peers, NameOf: n.Cluster.Name,
		Measured: func() staleness.Report { return n.Measured },
	}), n
}

// oneIsEnough reports whether a read may hear one replica, by the present forecast. It then waits for a new forecast, if one is due.
func oneIsEnough(a *admin.API) bool {
	defer synctest.Wait()
	r, ok := a.LeastR(time.Minute, 3)
	return ok && r == 1
}

func TestAForecastNeedsSamplesOfAllMembers(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*apitest.Node)
		enough bool
	}{
		"all is known":     {func(*apitest.Node) {}, true},
		"a member is deaf": {func(n *apitest.Node) { n.Peers.Deaf[apitest.Other] = true }, false},
		"a member is behind": {func(n *apitest.Node) {
			n.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) {
				return web.EncodeJSON(admin.Measured{Behind: []ring.NodeID{apitest.Other}}), nil
			}
		}, false},
		"too few writes": {func(n *apitest.Node) { n.Measured.Writes = n.Measured.Writes[:admin.LeastWrites-1] }, false},
		"this node was down": {func(n *apitest.Node) {
			for _, w := range n.Measured.Writes {
				w.Replicas[0].Down = true
			}
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, n := forecaster(t, apitest.SampledWrites(apitest.Other, apitest.Third, 200))
			c.change(n)
			oneIsEnough(a)
			if got := oneIsEnough(a); got != c.enough {
				t.Errorf("%s: r=1 is enough: %t", name, got)
			}
		})
	}
}

// Nobody has asked for long. Meanwhile a node may have come back that lacks writes.
func TestAnOldForecastIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := forecaster(t, apitest.SampledWrites(apitest.Other, apitest.Self, 200))
		oneIsEnough(a)
		time.Sleep(time.Hour)
		if oneIsEnough(a) {
			t.Error("r=1, by a forecast of an hour ago")
		}
		if !oneIsEnough(a) {
			t.Error("a quorum, by a new forecast")
		}
	})
}

// A node has come back, and no node holds hints for it: with as many nodes as replicas, there was no fallback.
func TestAForecastIsNotUsedWhileANodeIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, n := forecaster(t, apitest.SampledWrites(apitest.Other, apitest.Self, 200))
		oneIsEnough(a)
		if !oneIsEnough(a) {
			t.Fatal("a quorum from the start: the test shows nothing")
		}
		n.Healing.Returned = []ring.NodeID{apitest.Other}
		if oneIsEnough(a) {
			t.Error("r=1, by a forecast from before the node came back")
		}
	})
}
