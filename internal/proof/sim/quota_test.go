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
			if status, _, body := w.sendWith(m, "PUT", path+"b?since=0", "2", http.Header{"Idempotency-Key": {"never done"}}); status != 507 {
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
		w.expect(m, "POST /kv/set/k", `{"remove":["a"],"add":["c","d"]}`, atOnce, 507, quotaProblem)
		w.expect(m, "POST /kv/set/k", `{"remove":["a"]}`, atOnce, 204, "")
		w.expect(m, "PATCH /kv/doc/k", `{"c":{},"cd":null}`, atOnce, 507, quotaProblem)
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

func TestAFullBucketTakesWritesThatEnlargeNoValue(t *testing.T) {
	type write struct {
		request, body string
		header        string // Dunlin-Context or If-Match: sent as a read gives it
		status        int
	}
	for kind, c := range map[string]struct {
		value  string
		writes []write
	}{
		`"ttl":null`: {"tea", []write{
			{"PUT k?replace=true&ttl=1h", "rum", "", 204}, {"PUT k", "gin", "Dunlin-Context", 204}, {"PUT k", "ale", "If-Match", 204},
			{"PUT k", "", "", 507}, {"PUT k?replace=true", "milk", "", 507}, {"PUT new?replace=true", "", "", 507},
		}},
		`"conflict":"lww"`: {"tea", []write{{"PUT k", "rum", "", 204}, {"PUT k", "milk", "", 507}, {"PUT new", "", "", 507}}},
		`"consistency":"strong"`: {"10", []write{
			{"PUT k", "99", "", 204}, {"PUT k", "100", "", 507}, {"POST k?add=1", "", "", 200},
			{"POST new?add=1", "", "", 507}, {"PUT new", "", "", 507},
		}},
		`"type":"counter"`: {"9", []write{{"POST k?add=1", "", "", 200}, {"PUT k", "100", "", 204}, {"POST new?add=1", "", "", 507}}},
		`"type":"set"`: {`["a","b"]`, []write{
			{"POST k", `{"add":["a"]}`, "", 204}, {"POST k", `{"remove":["a"],"add":["c"]}`, "", 204}, {"PUT k", `["x","y"]`, "", 204},
			{"POST k", `{"add":["z"]}`, "", 507}, {"PUT new", `[]`, "", 507},
		}},
		`"type":"document"`: {`{"a":1}`, []write{
			{"PATCH k", `{"a":2}`, "", 204}, {"PATCH k?ttl=1h", `{}`, "", 204}, {"PUT k", `{"b":1}`, "", 204},
			{"PATCH k", `{"b":"long"}`, "", 507}, {"PATCH new", `{}`, "", 507},
		}},
	} {
		inWard(t, 3, func(w ward) {
			m := w.members[0]
			w.must(w.makeBucket("b", `{"max_size":1,`+kind+"}"))
			w.putOnce("/kv/b/k", c.value, "first")
			time.Sleep(quotaDelay)
			for i, wr := range append(c.writes, c.writes...) {
				_, read, _ := w.sendWith(m, "GET", "/kv/b/k", "", http.Header{})
				read.Set("If-Match", read.Get("ETag"))
				h := http.Header{}
				if wr.header != "" {
					h.Set(wr.header, read.Get(wr.header))
				}
				if i >= len(c.writes) { // as our clients send it
					h.Set("Idempotency-Key", fmt.Sprint(i))
				}
				if i == len(c.writes) {
					w.putOnce("/kv/b/k?replace=true", c.value, "again")
				}
				method, key, _ := strings.Cut(wr.request, " ")
				if status, _, body := w.sendWith(m, method, "/kv/b/"+key, wr.body, h); status != wr.status {
					t.Errorf("%s, %+v, %v: %d %s", kind, wr, h, status, body)
				}
			}
			if status, _, body := w.sendWith(m, "PUT", "/kv/b/k", c.value, http.Header{"If-Match": {`"1"`}}); status != 412 {
				t.Errorf("%s, with an old version: %d %s", kind, status, body)
			}
		})
	}
}

func TestAFullBucketTakesRacingUpdatesButNotTheirSum(t *testing.T) {
	inWard(t, 3, func(w ward) {
		m := w.members[0]
		w.must(w.makeBucket("b", `{"max_size":1}`))
		w.putOnce("/kv/b/k", "tea", "first")
		time.Sleep(quotaDelay)
		_, read, _ := w.sendWith(m, "GET", "/kv/b/k", "", http.Header{})
		for _, value := range []string{"rum", "gin"} {
			if status, _, body := w.sendWith(m, "PUT", "/kv/b/k", value, http.Header{"Dunlin-Context": read["Dunlin-Context"]}); status != 204 {
				t.Errorf("%s: %d %s", value, status, body)
			}
		}
		w.expect(m, "PUT /kv/b/k?replace=true", "rumgin", atOnce, 507, quotaProblem)
		w.expect(m, "PUT /kv/b/k?replace=true", "ale", atOnce, 204, "")
	})
}
