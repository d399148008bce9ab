package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// awaitSurvey takes surveys until one counts so many partitions, and the members hold so many keys together.
func awaitSurvey(t *testing.T, n *Node, partitions int, keys int64) (r *survey.Replication) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	poll.Eventually(t, 3*time.Minute, fmt.Sprintf("%d keys and %d partitions", keys, partitions), func() error {
		result, held := n.surveyor.Take(ctx), int64(0)
		for _, m := range result.Members {
			if m.Contents != nil {
				held += m.Contents.Keys
			}
		}
		if r = result.Replication; r == nil || *r.UnderReplicated != partitions || keys >= 0 && held != keys {
			return fmt.Errorf("%d keys and %+v", held, r)
		}
		return nil
	})
	return r
}

// A member misses writes, and comes back. The number is 0 only when all copies are there.
func TestUnderReplicationEndsWhenTheDataIsBack(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	cfg := settings(t, 4)
	var nodes []*Node
	for _, c := range cfg {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	awaitSurvey(t, nodes[0], 0, 0)

	owned := nodes[0].cluster.Ring().Owns(nodes[3].self())
	if err := nodes[3].Stop(); err != nil {
		t.Fatal(err)
	}
	const keys = 100
	for i := range keys {
		url := fmt.Sprintf("http://%s/kv/b/key%d?timeout=30s", nodes[0].Addr(), i)
		for status, tries := 0, 0; status != 204; tries++ { // the first write may meet the stopped node
			if status, _ = do(t, "PUT", url, []byte("value")); tries == 10 {
				t.Fatalf("PUT: %d", status)
			}
		}
	}
	if c := awaitSurvey(t, nodes[0], owned, -1).Causes; len(c) != 1 || c[0].Reason != survey.Silent || c[0].Nodes[0] != "n4" {
		t.Errorf("causes: %+v", c)
	}

	nodes[3] = start(t, cfg[3])
	awaitSurvey(t, nodes[0], 0, -1)
	if held, _ := nodes[3].store.Contents(); held.Keys != int64(keysOf(nodes[3], keys)) {
		t.Errorf("the number is 0, and n4 holds %d of its %d keys", held.Keys, keysOf(nodes[3], keys))
	}
	awaitSurvey(t, nodes[3], 0, 3*keys)
}

// keysOf counts those of the test's keys of which a node is a primary.
func keysOf(n *Node, keys int) (count int) {
	r := n.cluster.Ring()
	for i := range keys {
		if r.IsPrimary(r.Partition("b", fmt.Sprint("key", i)), n.self()) {
			count++
		}
	}
	return count
}
