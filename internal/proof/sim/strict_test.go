package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// stopTwo stops the last two of five members, and waits until the others know it.
func (w ward) stopTwo() {
	w.must(w.members[3].stop())
	w.must(w.members[4].stop())
	time.Sleep(time.Minute)
}

// keyWithPrimaries returns an unwritten key of which exactly so many of the three primaries are alive.
func (w ward) keyWithPrimaries(bucket string, alive int) string {
	for i := range 200 {
		read := fmt.Sprintf("GET /kv/%s/k%d?r=1&pr=", bucket, i)
		_, enough, _ := timed(w.t, w.world, w.members[0], fmt.Sprint(read, alive), "")
		if _, more, _ := timed(w.t, w.world, w.members[0], fmt.Sprint(read, alive+1), ""); enough == 404 && more == 503 {
			return fmt.Sprint("k", i)
		}
	}
	w.t.Fatalf("no key of %s has %d live primaries", bucket, alive)
	return ""
}

func TestAStrictBucketUsesNoFallback(t *testing.T) {
	inWard(t, 5, func(w ward) {
		kinds := map[string]string{"plain": `"conflict":null`, "lww": `"conflict":"lww"`, "counter": `"type":"counter"`}
		for bucket, kind := range kinds {
			w.must(w.makeBucket(bucket, `{"sloppy":false,`+kind+`}`))
		}
		w.stopTwo()
		const line = `{"op":"put","bucket":%q,"key":%q,"value":"1"}` + "\n"
		for bucket := range kinds {
			for _, m := range w.members[:3] { // one is a primary, and two forward
				key := w.keyWithPrimaries(bucket, 1)
				path, put := " /kv/"+bucket+"/"+key, fmt.Sprintf(line, bucket, key)
				w.expect(m, "PUT /kv/"+bucket+"/"+w.keyWithPrimaries(bucket, 2), "1", time.Second, 204, "")
				w.expect(m, "PUT"+path, "1", time.Second, 503, `"outcome":"none"`)
				w.expect(m, "PUT"+path+"?sloppy=true", "1", time.Second, 204, "")
				w.expect(m, "GET"+path+"?sloppy=true", "", time.Second, 200, "1")
				for _, request := range []string{"GET" + path, "GET" + path + "?wait=1s", "DELETE" + path} {
					w.expect(m, request, "", time.Second, 503, "quorum-unavailable")
				}
				get := fmt.Sprintf(`{"op":"get","bucket":%q,"key":%q}`, bucket, key)
				w.expect(m, "POST /batch", get, time.Second, 200, `"status":503`)
				w.expect(m, "POST /batch?sloppy=true", put, time.Second, 200, `"status":204`)
				_, _, answer := timed(t, w.world, m, "POST /batch", fmt.Sprintf(line, "other", w.keyWithPrimaries("other", 1))+put)
				first, second, _ := strings.Cut(answer, "\n")
				if !strings.Contains(first, `"status":204`) || !strings.Contains(second, `"status":503`) {
					t.Errorf("a batch for a sloppy bucket and for %s: %s", bucket, answer)
				}
			}
		}
		m := w.members[0]
		w.expect(m, "DELETE /kv/plain?prefix=k&r=1", "", time.Second, 503, "quorum-unavailable")
		w.expect(m, "DELETE /kv/plain?prefix=k&r=1&sloppy=true", "", time.Second, 200, "")
		w.must(w.makeBucket("lww", `{"sloppy":null}`))
		w.expect(m, "PUT /kv/lww/"+w.keyWithPrimaries("lww", 1), "1", time.Second, 204, "")
	})
}

func TestSettingAndResettingSloppy(t *testing.T) {
	inWard(t, 3, func(w ward) {
		m := w.members[0]
		w.expect(m, "PUT /buckets/b", `{"sloppy":"no"}`, atOnce, 400, "true or false")
		w.expect(m, "PUT /buckets/b", `{"sloppy":true,"consistency":"strong"}`, atOnce, 400, "no fallbacks")
		w.expect(m, "PUT /buckets/sick-strong", `{"sloppy":true}`, atOnce, 400, "no fallbacks")
		for _, bucket := range []string{"b", "sick-strong"} {
			w.expect(m, "PUT /buckets/"+bucket, `{"sloppy":false}`, atOnce, 200, `"sloppy":false`)
			w.expect(m, "PUT /buckets/"+bucket, `{"ttl":"1h"}`, atOnce, 200, `"sloppy":false`)
			w.expect(m, "PUT /kv/"+bucket+"/k", "v", atOnce, 204, "")
			w.expect(m, "DELETE /buckets/"+bucket, "", time.Second, 200, `"deleted":1`)
		}
		if _, _, all := timed(t, w.world, m, "GET /buckets", ""); strings.Contains(all, "sloppy") {
			t.Errorf("after the drops: %s", all)
		}
	})
}

func TestWordsCountPrimariesAndDisks(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.expect(w.members[0], "PUT /kv/sick-strong/k?pw=quorum&dw=local", "v", atOnce, 204, "")
		w.expect(w.members[0], "GET /kv/sick-strong/k?pr=quorum", "", atOnce, 200, "v")
		w.expect(w.members[0], "GET /kv/sick-strong/k?pr=all", "", atOnce, 400, "use quorum or local")
		w.must(w.makeBucket("b", `{"conflict":"lww","r":1,"w":1}`))
		w.must(w.makeBucket("counter", `{"type":"counter","r":1,"w":1}`))
		w.stopTwo()
		for _, bucket := range []string{"b", "counter"} {
			for alive := 1; alive <= 2; alive++ {
				path := " /kv/" + bucket + "/" + w.keyWithPrimaries(bucket, alive)
				for word, needs := range map[string]int{"one": 1, "quorum": 2, "local": 2, "each": 2, "all": 3} {
					written, read := 204, 200
					if needs > alive {
						written, read = 503, 503
					}
					if word == "each" {
						read = 400
					}
					for _, m := range w.members[:3] {
						w.expect(m, "PUT"+path+"?pw="+word, "1", time.Second, written, "")
						w.expect(m, "PUT"+path+"?sloppy=false&dw="+word, "1", time.Second, written, "")
						w.expect(m, "PUT"+path+"?dw="+word, "1", time.Second, 204, "") // hints are durable
						w.expect(m, "GET"+path+"?pr="+word, "", time.Second, read, "")
					}
				}
			}
		}
		w.expect(w.members[0], "GET /kv/b?pr=one", "", time.Second, 200, `"k`)
		w.expect(w.members[0], "GET /kv/b?pr=quorum", "", time.Second, 503, "")
	})
}
