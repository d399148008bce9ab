package node

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// startStrong founds a cluster of one node with the strong bucket s.
func startStrong(t *testing.T, clock *skewed) *Node {
	t.Helper()
	c := settings(t, 1)[0]
	c.Partitions, c.DefaultTimeout = 1, 30*time.Second
	n := startAt(t, c, clock)
	ready(t, n)
	poll.Eventually(t, time.Minute, "the bucket is strong", func() error {
		if r := askNode(t, n, "PUT /buckets/s", beStrong); r.status != http.StatusOK {
			return fmt.Errorf("status %d: %s", r.status, r.body)
		}
		return nil
	})
	return n
}

// A new cluster knows nothing of a lock that was free when the old one was lost. Its fences must still be higher.
func TestANewClusterGivesHigherFencesAndVersions(t *testing.T) {
	t.Parallel()
	var clock skewed
	old := startStrong(t, &clock)
	var last reply
	for range 20 {
		last = askNode(t, old, "PUT /kv/s/lock?ttl=30s", "holder", "If-None-Match", "*").is(t, 204)
		askNode(t, old, "DELETE /kv/s/lock", "").is(t, 204)
	}
	clock.set(time.Second)
	next := startStrong(t, &clock)
	first := askNode(t, next, "PUT /kv/s/lock?ttl=30s", "holder", "If-None-Match", "*").is(t, 204)
	version, err := strconv.ParseUint(strings.Trim(first.etag(), `"`), 10, 53)
	if err != nil || first.fence() <= last.fence() || version <= last.fence() {
		t.Errorf("fence %d and ETag %s after the fence %d: %v", first.fence(), first.etag(), last.fence(), err)
	}
	askNode(t, next, "PUT /kv/s/lock", "late", "If-Match", last.etag()).is(t, 412)
}

// A ballot that follows the clock is millions of reap rounds ahead of a new store.
func TestADeletedStrongKeyIsReapedAndItsVersionsStillGrow(t *testing.T) {
	t.Parallel()
	var clock skewed
	n := startStrong(t, &clock)
	before := askNode(t, n, "PUT /kv/s/k", "1").is(t, 204)
	askNode(t, n, "DELETE /kv/s/k", "").is(t, 204)
	poll.Eventually(t, time.Minute, "the tombstone is reaped", func() error {
		if s, err := n.store.Get(replica.Key{Bucket: "s", Key: "k"}); err != nil || !s.Record.IsZero() {
			return fmt.Errorf("round %d, record %v, %v", n.store.Round(0), s.Record, err)
		}
		return nil
	})
	clock.set(-time.Hour)
	if after := askNode(t, n, "PUT /kv/s/k", "2").is(t, 204); after.fence() <= before.fence() {
		t.Errorf("the fence went from %d to %d", before.fence(), after.fence())
	}
}
