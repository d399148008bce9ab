package node

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Each bucket has one replica, so two of the three nodes forward each write.
func TestKeepTTLThroughEveryNode(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions, c.DefaultTimeout = 8, 30*time.Second
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	buckets := map[string]string{"typed": `{"type":"counter","n":1}`, "strong": `{"consistency":"strong","n":1}`}
	for bucket, props := range buckets {
		for _, n := range nodes {
			poll.Eventually(t, time.Minute, "known to all", func() error {
				if r := askNode(t, n, "PUT /buckets/"+bucket, props); r.status != 200 {
					return errors.New(r.body)
				}
				return nil
			})
		}
	}
	for bucket := range buckets {
		t.Run(bucket, func(t *testing.T) {
			keepTTLOverHTTP(t, nodes, bucket)
			keepTTLInTheClient(t, nodes[1], bucket)
		})
	}
	askNode(t, nodes[0], "PUT /kv/plain/k?keepttl=true", "x").is(t, 400, `"parameter":"keepttl"`, "has no type", `"outcome":"none"`)
	askNode(t, nodes[0], "GET /kv/plain/k", "").is(t, 404)
	askNode(t, nodes[0], "PUT /kv/plain/k?keepttl=false", "x").is(t, 204)
	askNode(t, nodes[0], "POST /batch?keepttl=true", `{"op":"put","bucket":"plain","key":"k","value":"y"}`).is(t, 200, `"status":400`)
	askNode(t, nodes[0], "POST /batch?keepttl=true", `{"op":"delete","bucket":"plain","key":"k"}`).is(t, 200, `"status":204`)
	askNode(t, nodes[0], "PUT /kv/typed/k?keepttl=perhaps", "1").is(t, 400, `"parameter":"keepttl"`)
}

func keepTTLOverHTTP(t *testing.T, nodes []*Node, bucket string) {
	key := " /kv/" + bucket + "/k"
	expiry := func() string { return askNode(t, nodes[0], "GET"+key, "").is(t, 200).header.Get("Dunlin-Expires") }
	askNode(t, nodes[0], "POST"+key+"?add=1&ttl=1h&keepttl=true", "").is(t, 200, "1")
	first := expiry()
	if first == "" {
		t.Fatal("the first write has set no expiry")
	}
	line := fmt.Sprintf(`{"op":"change","bucket":%q,"key":"k","add":1`, bucket)
	for i, n := range nodes {
		askNode(t, n, "PUT"+key+"?ttl=2h&keepttl=true", "10").is(t, 204)
		askNode(t, n, "POST"+key+"?add=1&keepttl=true", "", "Idempotency-Key", strconv.Itoa(i)).is(t, 200, "11")
		askNode(t, n, "POST"+key+"?add=1&ttl=2h", "", "Idempotency-Key", strconv.Itoa(i)).is(t, 200, "11") // the same request
		askNode(t, n, "POST /batch?ttl=none&keepttl=true", line+"}").is(t, 200, `"value":"12"`)
		askNode(t, n, "POST /batch?ttl=2h", line+`,"keepttl":true}`).is(t, 200, `"value":"13"`)
		if got := expiry(); got != first {
			t.Errorf("after writes through node %d the key expires at %q, want %s", i+1, got, first)
		}
	}
	if askNode(t, nodes[1], "POST"+key+"?add=1&ttl=2h", "").is(t, 200); expiry() <= first {
		t.Errorf("a write with only a ttl leaves the expiry at %q", expiry())
	}
	if askNode(t, nodes[2], "POST"+key+"?add=1", "").is(t, 200); expiry() != "" {
		t.Errorf("a write without parameters leaves the expiry at %q", expiry())
	}
}

func keepTTLInTheClient(t *testing.T, n *Node, bucket string) {
	c, err := client.New([]string{"http://" + n.Addr().String()}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, b := t.Context(), c.Bucket(bucket)
	_, first, err := b.Add(ctx, "go", 1, client.Write{TTL: time.Hour, KeepTTL: true})
	if err != nil {
		t.Fatal(err)
	}
	op := client.AddOp(bucket, "go", 1)
	_, _, single := b.Add(ctx, "go", 1, client.Write{KeepTTL: true})
	_, ofBatch := c.Batch(ctx, []client.Op{op}, client.Batch{Write: client.Write{KeepTTL: true}})
	op.KeepTTL = true
	last, ofLine := c.Batch(ctx, []client.Op{op}, client.Batch{})
	if err := errors.Join(single, ofBatch, ofLine); err != nil {
		t.Fatal(err)
	}
	if want := first.Object.Siblings[0].Expires; want.IsZero() || !last[0].Expires.Equal(want) || string(last[0].Value) != "4" {
		t.Errorf("%+v, want 4 and the expiry %s", last[0], want)
	}
}
