package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// settledLog waits until a node's log of bucket b has seen the end of a change, and owes nothing. It returns the whole log.
func settledLog(t *testing.T, n *Node, epoch uint64) (page replica.LogPage) {
	t.Helper()
	poll.Eventually(t, time.Minute, "the log has settled", func() (err error) {
		if page, err = n.store.ScanLog(t.Context(), replica.LogScan{Bucket: "b", Epoch: epoch}); err != nil {
			return err
		}
		if page.Oldest != epoch || page.Newest != epoch || page.Owes {
			return fmt.Errorf("%s: %+v", n.cfg.Name, page)
		}
		return nil
	})
	return page
}

func TestLogsThroughChangesOfMembers(t *testing.T) {
	t.Parallel()
	cfg := settings(t, 4)
	var nodes []*Node
	for i := range cfg {
		cfg[i].Partitions, cfg[i].Seeds = 16, cfg[i].Seeds[:3]
		if i < 3 {
			nodes = append(nodes, start(t, cfg[i]))
		}
	}
	ready(t, nodes...)
	askNode(t, nodes[0], "PUT /buckets/b", `{"changes":"2h"}`).is(t, 200)
	const keys = 40
	for i := range keys {
		askNode(t, nodes[i%3], fmt.Sprintf("PUT /kv/b/k%d?w=all", i), "v").is(t, 204)
	}
	for _, n := range nodes {
		if got := len(settledLog(t, n, 1).Entries); got != keys {
			t.Errorf("%s has %d entries for %d writes", n.cfg.Name, got, keys)
		}
	}

	joiner := start(t, cfg[3])
	ready(t, joiner)
	if page := settledLog(t, joiner, 2); len(page.Entries) > 0 || joiner.records(t) == 0 {
		t.Errorf("the new member has %d entries for %d copies", len(page.Entries), joiner.records(t))
	}

	for i, want := range []error{nil, replica.ErrLogLosses} {
		standsAlone(t, uint64(2+i), append(nodes[i:3:3], joiner))
		letLeave(t, joiner, nodes[i])
		settledLog(t, joiner, uint64(3+i))
		if _, err := joiner.store.ScanLog(t.Context(), replica.LogScan{Bucket: "b", Epoch: 2}); !errors.Is(err, want) {
			t.Errorf("after %d leaves: %v, want %v", i+1, err, want)
		}
	}

	askNode(t, joiner, "PUT /buckets/b", `{"changes":null}`).is(t, 200)
	if joiner.store.HasLog("b") || nodes[2].store.HasLog("b") {
		t.Error("a log outlives the property")
	}
}
