package clients

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

// With two of five nodes dead, some keys have one primary. A bare PUT of such a key succeeds, so the put of each client must.
func twoOfFiveDead(t *testing.T, c *cluster) {
	await(t, "the bucket lww has its properties", func(ctx context.Context) error {
		everywhere, err := c.witness.Bucket("lww").SetProperties(ctx, client.Properties{"conflict": "lww"})
		if err == nil && !everywhere {
			return errors.New("not at all nodes")
		}
		return err
	})
	c.Order(t, "nodes/n1/kill")
	c.Order(t, "nodes/n2/kill")
	for _, url := range c.urls[2:] {
		c.awaitAlive(t, url, 3)
	}
	c.runAll(t, func() {}, scenario{"siblings", writesWithOnePrimary("plain")}, scenario{"lww", writesWithOnePrimary("lww")})
}

func writesWithOnePrimary(bucket string) func(*run) {
	return func(r *run) {
		for _, session := range []bool{false, true} {
			u := r.driver.openWith(r.T, order{URLs: r.urls, Session: session})
			single, batched := r.absentKey(bucket, fmt.Sprint("single", session), false), r.absentKey(bucket, fmt.Sprint("line", session), false)
			sound := r.absentKey(bucket, fmt.Sprint("sound", session), true)
			if !u.must(put(bucket, single, "first")).Degraded {
				r.Error("the put is not degraded")
			}
			results := u.must(order{Op: "batch", Ops: []order{put(bucket, batched, "first"), put(bucket, sound, "first")}}).Results
			if !results[0].Degraded || results[1].Degraded {
				r.Errorf("only the first line of the batch must be degraded: %+v", results)
			}
			u.must(put(bucket, single, "second"))
			u.expect(bucket, single, "second")

			var ops []order // their Idempotency-Keys are of one or two milliseconds
			for i := range 10 {
				ops = append(ops, put(bucket, batched, fmt.Sprint(i)))
			}
			u.must(order{Op: "batch", Ops: ops})
			u.expect(bucket, batched, "9")
		}
		u, key := r.open(r.urls[2:]...), r.absentKey(bucket, "refused", false)
		u.fails("unavailable", order{Op: "update", Bucket: bucket, Key: key, Value: []byte("x")})
		u.fails("unavailable", order{Op: "put", Bucket: bucket, Key: key, Value: []byte("x"), IfAbsent: true})
	}
}

// absentKey returns a new key that has a majority of its primaries, or lacks it.
func (r *run) absentKey(bucket, name string, majority bool) []byte {
	node, err := client.New(r.urls[len(r.urls)-1:], client.Options{Tries: 1})
	must(r.T, err)
	defer node.Close()
	want := http.StatusServiceUnavailable
	if majority {
		want = http.StatusNotFound
	}
	for i := range 1000 {
		key := r.key(fmt.Sprint(name, i))
		_, err := node.Bucket(bucket).Get(r.Context(), string(key), client.Read{Strict: true})
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == want {
			return key
		}
	}
	r.Fatalf("no key gets the status %d", want)
	return nil
}
