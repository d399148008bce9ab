package node

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A write is on all three replicas, and the value of one is damaged. If that one alone keeps the key, it must take the value from the
// others before they drop theirs.
func TestALowerNKeepsAWholeValue(t *testing.T) {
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
			wait(t, "nothing is being healed", func() error {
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
