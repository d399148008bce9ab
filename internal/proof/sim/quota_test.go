package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

const (
	quotaDelay   = 3 * time.Second
	quotaProblem = "problem:quota"
)

func TestAFullBucketOpensAfterDeletesAndExpiry(t *testing.T) {
	inWard(t, 5, func(w ward) {
		kinds := map[string]string{
			"plain": `"ttl":null`, "lww": `"conflict":"lww"`, "counter": `"type":"counter"`, "strong": `"consistency":"strong"`,
		}
		for bucket, kind := range kinds {
			w.must(w.makeBucket(bucket, "{"+kind+"}"))
		}
		w.must(w.members[4].stop()) // nothing is reaped
		time.Sleep(quotaDelay)
		m := w.members[0]
		for bucket := range kinds {
			path := "/kv/" + bucket + "/"
			w.expect(m, "PUT /buckets/"+bucket, `{"max_size":10}`, time.Second, 200, `"max_size":"10B"`)
			w.putOnce(path+"a", "1", "first")
			time.Sleep(quotaDelay)
			for _, m := range w.members[:4] {
				w.expect(m, "PUT "+path+"b", "1", atOnce, 507, `"retryable":false,"outcome":"none"`)
				w.expect(m, "GET /buckets/"+bucket+"?usage=true", "", atOnce, 200, `"complete":true,"full":true`)
				w.expect(m, "GET "+path+"a", "", atOnce, 200, "1")
			}
			var batch string
			for i := range 20 {
				batch += fmt.Sprintf(`{"op":"put","bucket":%q,"key":"k%d","value":"1"}`+"\n", []string{bucket, "other"}[i/15], i)
			}
			if _, _, got := timed(t, w.world, m, "POST /batch", batch); strings.Count(got, quotaProblem) != 15 {
				t.Errorf("a batch for %s and another bucket: %s", bucket, got)
			}
			if !w.putOnce(path+"a", "1", "first") {
				t.Errorf("%s: the retry is a new write", bucket)
			}
			if status, _, body := w.sendWith(m, "PUT", path+"a?since=0", "2", http.Header{"Idempotency-Key": {"never done"}}); status != 507 {
				t.Errorf("%s: the retry of a write that was not done: %d %s", bucket, status, body)
			}
			w.expect(m, "GET /cluster/events", "", atOnce, 200, "Bucket "+bucket+" has reached")
			w.expect(m, "DELETE "+path+"a", "", time.Second, 204, "")
			time.Sleep(quotaDelay)
			w.putOnce(path+"b?ttl=6s", "1", "too small for a sweep")
			time.Sleep(quotaDelay)
			w.expect(m, "PUT "+path+"c", "1", atOnce, 507, quotaProblem)
			time.Sleep(2 * quotaDelay)
			w.expect(m, "PUT "+path+"c", "1", time.Second, 204, "")
		}
		time.Sleep(quotaDelay)
		if full := w.sum("dunlin_buckets_full", m); full != 4 {
			t.Errorf("%v buckets are full", full)
		}
		w.expect(m, "DELETE /buckets/plain", "", time.Second, 200, "")
		w.expect(m, "GET /buckets/plain?usage=true", "", atOnce, 200, `"ttl":null,"usage":{"keys":0,"bytes":0`)
		w.expect(m, "PUT /kv/plain/d", "1", time.Second, 204, "")
	})
}

func TestAFullBucketTakesRemovalsAndRenewals(t *testing.T) {
	inWard(t, 3, func(w ward) {
		m := w.members[0]
		w.must(w.makeBucket("set", `{"type":"set","max_size":1}`))
		w.must(w.makeBucket("doc", `{"type":"document","max_size":1}`))
		w.must(w.makeBucket("locks", `{"consistency":"strong","max_size":1}`))
		w.putOnce("/kv/set/k", `["a","b"]`, "1")
		w.putOnce("/kv/doc/k", `{"a":{"b":1}}`, "2")
		_, taken, _ := w.sendWith(m, "PUT", "/kv/locks/k?ttl=1m", "me", http.Header{"If-None-Match": {"*"}})
		time.Sleep(quotaDelay)
		w.expect(m, "POST /kv/set/k", `{"remove":["a"],"add":["c"]}`, atOnce, 507, quotaProblem)
		w.expect(m, "POST /kv/set/k", `{"remove":["a"]}`, atOnce, 204, "")
		w.expect(m, "PATCH /kv/doc/k", `{"a":{},"ab":null}`, atOnce, 507, quotaProblem)
		w.expect(m, "PATCH /kv/doc/k", `{"a":{"b":null}}`, atOnce, 204, "")
		for _, c := range []struct {
			value  string
			status int
		}{{"longer", 507}, {"me", 204}, {"me", 412}} {
			status, _, body := w.sendWith(m, "PUT", "/kv/locks/k?ttl=1m", c.value, http.Header{"If-Match": {taken.Get("ETag")}})
			if status != c.status {
				t.Errorf("renewal %+v: %d %s", c, status, body)
			}
		}
	})
}
