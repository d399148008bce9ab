package node

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// awaitPage asks for the copy's next page until the answer has the status, and is complete or names exactly the missing members.
func (c *feedCopy) awaitPage(t *testing.T, n *Node, status int, missing ...string) {
	t.Helper()
	poll.Eventually(t, time.Minute, fmt.Sprint("a page with status ", status, " that misses ", missing), func() error {
		r := askNode(t, n, "GET /changes/"+c.bucket+"?cursor="+c.cursor, "")
		var page struct {
			Complete bool
			Missing  []string
		}
		if err := json.Unmarshal([]byte(r.body), &page); err != nil {
			return err
		}
		if r.status != status || status == 200 && (page.Complete != (len(missing) == 0) || !slices.Equal(page.Missing, missing)) {
			return fmt.Errorf("%d %s", r.status, r.body)
		}
		return nil
	})
}

// This is rule 14 of internal/kv/feed/DESIGN.md. The region near has the nodes n1 and n2, and far has n3.
func TestFollowersInRegions(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for i, c := range settings(t, 3) {
		c.Region, c.Partitions = []string{"near", "near", "far"}[i], 16
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	near, far := nodes[:2], nodes[2:]
	setInLayout(t, nodes, "s", `{"consistency":"strong"}`)
	for _, bucket := range []string{"b", "s"} {
		setEverywhere(t, nodes, bucket, `{"changes":"2h"}`)
	}
	write := func(n *Node, key string) {
		t.Helper()
		for _, bucket := range []string{"b", "s"} {
			askNode(t, n, "PUT /kv/"+bucket+"/"+key+"?timeout=30s", "1", "Idempotency-Key", key).is(t, 204)
		}
	}
	follow := func(bucket string, via []*Node) *feedCopy {
		t.Helper()
		c := &feedCopy{bucket: bucket, values: map[string]string{}}
		c.await(t, via, "")
		return c
	}
	inNear, inFar, strong := follow("b", near), follow("b", far), follow("s", near)

	// Far writes are logged when they arrive. Only the cursor of a strong bucket works in both regions.
	write(near[0], "a")
	write(far[0], "b")
	inNear.await(t, near, "a:1 b:1")
	inFar.await(t, far, "a:1 b:1")
	strong.await(t, far, "a:1 b:1")
	askNode(t, far[0], "GET /changes/b?cursor="+inNear.cursor, "").is(t, 410, "region")

	// A region without copies refuses, except in a strong bucket. When it has copies again, its logs have begun anew.
	change := func(action string, epoch uint64) {
		t.Helper()
		if r := askNode(t, near[0], "POST /cluster/"+action+"/far?timeout=30s", ""); r.status >= 300 {
			t.Fatalf("%s: %d %s", action, r.status, r.body)
		}
		standsAlone(t, epoch, nodes)
	}
	change("drop-region", 3)
	write(near[0], "c")
	askNode(t, far[0], "GET /changes/b?cursor="+inFar.cursor, "").is(t, 503, "region far")
	strong.await(t, far, "a:1 b:1 c:1")
	change("add-region", 4)
	poll.Eventually(t, time.Minute, "the far log has noted the end of the change, which ends its cursors", func() error {
		page, err := far[0].store.ScanLog(t.Context(), replica.LogScan{Bucket: "b", Epoch: 4, End: true})
		if err == nil && page.Oldest != 4 {
			return fmt.Errorf("its oldest epoch is %d", page.Oldest)
		}
		return err
	})
	inFar.awaitPage(t, far[0], 410)
	inFar = &feedCopy{bucket: "b", values: map[string]string{}}
	inFar.await(t, far, "a:1 b:1 c:1")
	inNear.await(t, near, "a:1 b:1 c:1")
	strong.await(t, nodes, "a:1 b:1 c:1")

	// A silent far member counts only in a strong bucket.
	if err := far[0].Stop(); err != nil {
		t.Fatal(err)
	}
	write(near[0], "d")
	inNear.await(t, near, "a:1 b:1 c:1 d:1")
	inNear.awaitPage(t, near[0], 200)
	strong.await(t, near, "a:1 b:1 c:1 d:1")
	strong.awaitPage(t, near[0], 200, "n3")
}
