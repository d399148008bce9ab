package node

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// The plan of a bucket's n tells what its change then moves, and what other buckets hold does not count.
func TestPlanOfABucketsN(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	cfg := settings(t, 3)
	var nodes []*Node
	for i := range cfg {
		cfg[i].N, cfg[i].Partitions, cfg[i].TransferRate = 2, 64, 100e6
	}
	for _, c := range cfg {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	const keys, size = 300, 1000
	for i := range keys {
		for bucket, size := range map[string]int{"b": size, "other": 5 * size} {
			url := fmt.Sprintf("http://%s/kv/%s/k%d?w=2", nodes[i%3].Addr(), bucket, i)
			if status, b := do(t, "PUT", url, bytes.Repeat([]byte{'v'}, size)); status != 204 {
				t.Fatalf("%d %s", status, b)
			}
		}
	}
	plan := func(n int) client.Plan {
		t.Helper()
		p, err := membership{nodes[0]}.Plan(t.Context(), admin.MemberChange{Action: "bucket", Bucket: "b", N: n})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	raise := plan(3)
	if raise.Moved != 64 || raise.Slots != 3*64 || len(raise.Nodes) != 3 || raise.Seconds <= 0 {
		t.Errorf("raising n: %+v", raise)
	}
	if moved := raise.Seconds * 100e6; moved < float64(raise.Bytes)/4 || moved > float64(raise.Bytes) {
		t.Errorf("%d bytes for three nodes take %v s at 100 MB/s", raise.Bytes, raise.Seconds)
	}
	gains := map[string]int{}
	for _, s := range raise.Nodes {
		gains[s.Name] = s.Gains
		if s.After != 64 || s.Before+s.Gains != 64 || s.Loses != 0 {
			t.Errorf("raising n at %s: %+v", s.Name, s)
		}
	}
	if lower := plan(1); lower.Moved != 0 || lower.Bytes != 0 || lower.Slots != 64 {
		t.Errorf("lowering n: %+v", lower)
	}
	if _, err := (membership{nodes[0]}).Plan(t.Context(), admin.MemberChange{Action: "bucket", Bucket: "b", N: 4}); err == nil {
		t.Error("a plan for more replicas than there are members")
	}
	if status, b := do(t, "PUT", fmt.Sprintf("http://%s/buckets/b", nodes[0].Addr()), []byte(`{"n":3}`)); status != 202 {
		t.Fatalf("%d %s", status, b)
	}
	deadline := time.Now().Add(time.Minute)
	for _, n := range nodes {
		for e := n.cluster.Epochs(); e.Changing() || e.Newest().Epoch() < 2; e = n.cluster.Epochs() {
			if time.Now().After(deadline) {
				t.Fatalf("the change does not end: %v", n.cluster.Progress())
			}
			<-time.After(20 * time.Millisecond)
		}
	}
	var moved int64
	for _, n := range nodes {
		moved += membership{n}.Transfers().Bytes
		e := n.cluster.Epochs()
		owned := 0
		for p, end := e.Newest().PartitionsOf("b"); p < end; p++ {
			count(&owned, e.Newest().IsPrimary(p, n.self()))
		}
		if owned != 64 {
			t.Errorf("%s owns %d of the bucket's partitions, the plan said 64 with %d gained", n.cfg.Name, owned, gains[n.cfg.Name])
		}
	}
	// The estimate is of all that the node that was asked holds, so nothing was drawn.
	if ratio := float64(raise.Bytes) / float64(moved); moved < keys*size || ratio < 0.8 || ratio > 1.25 {
		t.Errorf("%d bytes were planned and %d moved", raise.Bytes, moved)
	}
}

// A write is on all three replicas, and the value of one is damaged. If that one alone keeps the key, it must take the value from the
// others before they drop theirs.
func TestALowerNKeepsAWholeValue(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"no damage", "unnoticed", "noticed while a peer is down"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			cfg := settings(t, 3)
			var nodes []*Node
			for i := range cfg {
				cfg[i].Partitions = 16
				nodes = append(nodes, start(t, cfg[i]))
			}
			ready(t, nodes...)
			k := keyOf(nodes[0], 0)
			first := nodes[0].cluster.Ring().Primaries(k.Partition)[0]
			stays := slices.IndexFunc(nodes, func(n *Node) bool { return n.self() == first })
			base := "http://" + nodes[stays].Addr().String()
			value := []byte(strings.Repeat("precious ", 100))
			if status, b := do(t, "PUT", base+"/kv/b/k0?w=3&sloppy=false", value); status != 204 {
				t.Fatalf("PUT: %d %s", status, b)
			}
			if how != "no damage" {
				damageLastMention(t, cfg[stays].Data, value)
			}
			if how == "noticed while a peer is down" {
				peer := (stays + 1) % 3
				if err := nodes[peer].Stop(); err != nil {
					t.Fatal(err)
				}
				if _, err := nodes[stays].store.Recount(t.Context(), k.Partition); err != nil { // as the hourly check does
					t.Fatal(err)
				}
				nodes[peer] = start(t, cfg[peer])
				ready(t, nodes...)
			}
			if status, b := do(t, "PUT", base+"/buckets/b", []byte(`{"n":1}`)); status != 202 {
				t.Fatalf("n=1: %d %s", status, b)
			}
			standsAlone(t, 2, nodes)
			if !nodes[stays].cluster.Ring().IsPrimary(keyOf(nodes[stays], 0).Partition, first) {
				t.Fatal("another node keeps the key")
			}
			poll.Eventually(t, time.Minute, "nothing is being healed", func() error {
				if left := nodes[stays].syncer.Status().Healing; left > 0 {
					return fmt.Errorf("%d records", left)
				}
				return nil
			})
			if status, b := do(t, "GET", base+"/kv/b/k0", nil); status != 200 || !bytes.Equal(b, value) {
				t.Errorf("GET with n=1: %d %s", status, b)
			}
		})
	}
}
