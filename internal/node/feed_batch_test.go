package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// sentTo returns how many requests a node has sent to an endpoint of other nodes.
func sentTo(t *testing.T, n *Node, endpoint string) float64 {
	t.Helper()
	families, err := n.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if strings.HasSuffix(f.GetName(), "_replica_requests_total") && m.GetLabel()[0].GetValue() == endpoint {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}

// With two copies on three nodes, a group mints some writes and forwards others. The test reads each member's log, because a follower
// would not notice that one of two entries is missing.
func TestGroupedWritesReachTheLogOfEachPrimary(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions = 16
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	setInLayout(t, nodes, "b", `{"n":2}`)
	setEverywhere(t, nodes, "b", `{"changes":"2h"}`)
	poll.Eventually(t, time.Minute, "the nodes use groups", func() error {
		if !nodes[0].cluster.Able(cluster.CapGroups) {
			return errors.New("not yet")
		}
		return nil
	})
	var keys []string
	for i := range 60 {
		keys = append(keys, fmt.Sprintf("k%02d", i))
	}
	at := make([]replica.LogPosition, len(nodes))
	for i, n := range nodes {
		at[i] = settledLog(t, n, 2).Next
	}
	for _, value := range []string{"1", "2", ""} {
		var body strings.Builder
		for _, key := range keys {
			if value == "" {
				fmt.Fprintf(&body, `{"op":"delete","bucket":"b","key":%q}`+"\n", key)
				continue
			}
			fmt.Fprintf(&body, `{"op":"put","bucket":"b","key":%q,"value":%q}`+"\n", key, value)
		}
		r := askNode(t, nodes[0], "POST /batch?w=all&replace=true&timeout=30s", body.String()).is(t, 200)
		if strings.Count(r.body, `"status":204`) != len(keys) {
			t.Fatal(r.body)
		}
		for i, n := range nodes {
			page, err := n.store.ScanLog(t.Context(), replica.LogScan{Bucket: "b", Epoch: 2, From: at[i]})
			if err != nil {
				t.Fatal(err)
			}
			at[i] = page.Next
			e := n.cluster.Epochs()
			for _, key := range keys {
				logged := slices.ContainsFunc(page.Entries, func(e replica.LogEntry) bool { return e.Key == key })
				if primary := e.Holds(e.Partition("b", key), n.self()); logged != primary {
					t.Errorf("value %q, key %s at %s: logged %v, primary %v", value, key, n.cfg.Name, logged, primary)
				}
			}
		}
	}
	for _, endpoint := range []string{coordinator.EndpointPuts, coordinator.EndpointMerges} {
		if sentTo(t, nodes[0], endpoint) == 0 {
			t.Errorf("no group went to %s", endpoint)
		}
	}
}
