package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage"
)

const (
	keptReceipts = 128              // of each node, in a key
	appliedTwice = keptReceipts + 2 // so the receipts of the first two requests are settled
)

// everyPrimary makes a write wait for all primaries, also on a busy machine.
const everyPrimary = "w=all&sloppy=false&timeout=30s"

// settledCounter is a client whose counter has settled receipts. Such a counter has version 2 of the typed format, which release 0.4
// is the first to write.
type settledCounter struct {
	key       replica.Key
	primaries []*process // at the beginning
	requests  int        // each adds 1, and has its number as Idempotency-Key
}

// newSettledCounter makes two nodes apply the same increments, without any fault. The first node applies so many that the key drops
// the early receipts. The second node then takes retries of those for new requests. The first node still remembers them, so its next
// write voids the repeats (rules 10 and 16 in internal/model/crdt/DESIGN.md).
func newSettledCounter(t *testing.T, nodes []*process) *settledCounter {
	t.Helper()
	setEverywhere(t, nodes, "settled", `{"type":"counter"}`)
	var key struct {
		explanation
		Partition int
	}
	if err := fetch(t, nodes[0].url("/cluster/explain/settled/k"), &key); err != nil {
		t.Fatal(err)
	}
	c := &settledCounter{key: replica.Key{Partition: key.Partition, Bucket: "settled", Key: "k"}}
	for _, p := range nodes {
		for _, r := range key.Replicas {
			if r.Node == p.name && r.Role == "primary" {
				c.primaries = append(c.primaries, p)
			}
		}
	}
	if len(c.primaries) != 3 {
		t.Fatalf("the counter does not have three primaries: %+v", key)
	}
	first, second := c.primaries[0], c.primaries[1]
	for range appliedTwice + keptReceipts {
		c.add(t, first, everyPrimary)
	}
	for n := 1; n <= appliedTwice; n++ {
		if c.post(t, second, n, everyPrimary) {
			t.Fatalf("%s recognises request %d, so the test cannot make two nodes apply it", second.name, n)
		}
		if n%(appliedTwice/2) == 0 { // before the key drops the second node's receipts, too
			c.add(t, first, everyPrimary)
		}
	}
	c.visit(t, nodes)
	return c
}

// setEverywhere sets properties of a bucket when all nodes know each other, and waits until all have confirmed them.
func setEverywhere(t *testing.T, nodes []*process, bucket, properties string) {
	t.Helper()
	poll.Ready(t, time.Minute, "the nodes know each other", func() error { return allAlive(t, nodes) })
	poll.Eventually(t, time.Minute, "all nodes know the properties of "+bucket, func() error {
		if a := send(t, "PUT", nodes[0].url("/buckets/"+bucket), properties); a.status != 200 {
			return errors.New(a.body)
		}
		return nil
	})
}

// post sends request n, and reports whether the node recognised it as a retry.
func (c *settledCounter) post(t *testing.T, p *process, n int, query string) bool {
	t.Helper()
	a := want(t, 200, "POST", p.url("/kv/settled/k?add=1&"+query), "", "Idempotency-Key", fmt.Sprint("settled ", n))
	return a.header.Get("Dunlin-Repeated") == "true"
}

func (c *settledCounter) add(t *testing.T, p *process, query string) {
	t.Helper()
	c.requests++
	c.post(t, p, c.requests, query)
}

// visit sends three retries through each running node: of a request whose repeat is settled, of one whose repeat still subtracts, and
// of the latest one. Then it adds 1. The counter must show the number of requests.
func (c *settledCounter) visit(t *testing.T, nodes []*process) {
	t.Helper()
	for _, p := range nodes {
		if p.Process == nil {
			continue
		}
		for _, n := range []int{1, appliedTwice, c.requests} {
			if !c.post(t, p, n, majority) {
				t.Errorf("%s does not recognise the retry of request %d", p.name, n)
			}
		}
		c.add(t, p, majority)
		got := want(t, 200, "GET", p.url("/kv/settled/k?r=quorum&sloppy=false"), "").body
		if strings.TrimSpace(got) != strconv.Itoa(c.requests) {
			t.Errorf("%s shows the settled counter as %.40q after %d requests", p.name, got, c.requests)
		}
	}
}

// checkFormat checks that a stopped primary holds the counter in version 2 of the typed format. It opens a copy of the
// directory, so that the next program finds the original as the last one left it.
func (c *settledCounter) checkFormat(t *testing.T, p *process) {
	t.Helper()
	path := filepath.Join(t.TempDir(), p.name)
	if err := os.CopyFS(path, os.DirFS(p.dir)); err != nil {
		t.Fatal(err)
	}
	dir, err := storage.OpenDir(path, p.setting("DUNLIN_CLUSTER"))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	store, err := storage.Open(dir, storage.Options{MinFree: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	stored, err := store.Get(c.key)
	if err != nil || len(stored.Record.Siblings) == 0 {
		t.Fatalf("%s does not hold the counter: %v", p.name, err)
	}
	for _, s := range stored.Record.Siblings {
		if head := []byte{0x98, 2}; !bytes.HasPrefix(s.Value, head) { // a msgpack array of 8, which begins with the version
			t.Errorf("the counter of %s begins with %.2x, want %x", p.name, s.Value, head)
		}
	}
}
