package sim

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// largeDocument has 20,000 characters that a node cannot compress.
var largeDocument = func() string {
	b := make([]byte, 15_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return `{"v":"` + base64.RawURLEncoding.EncodeToString(b) + `"}`
}()

// sum adds up a metric of some members.
func (w ward) sum(metric string, members ...*member) float64 {
	sum, err := w.sumOf(metric, members)
	w.must(err)
	return sum
}

// putOnce writes with an Idempotency-Key, and reports whether the node has recognized a retry.
func (w ward) putOnce(path, value, id string) (repeated bool) {
	w.t.Helper()
	status, h, body := w.sendWith(w.members[0], "PUT", path, value, http.Header{"Idempotency-Key": {id}})
	if status != 204 {
		w.t.Errorf("%s: %d %s", path, status, body)
	}
	return h.Get("Dunlin-Repeated") == "true"
}

func TestExpiredValuesGoWhileAMemberIsDown(t *testing.T) {
	inWard(t, 4, func(w ward) {
		w.must(w.makeBucket("lww", `{"conflict":"lww"}`))
		live, down := w.members[:3], w.members[3]
		var paths []string
		for i := range 24 {
			if i == 12 { // the later values wait in hints, too
				w.must(down.stop())
				time.Sleep(5 * time.Second)
			}
			paths = append(paths, fmt.Sprintf("/kv/%s/k%d", []string{"siblings", "lww", "sick-strong"}[i%3], i))
			w.putOnce(paths[i]+"?ttl=20s", largeDocument, "first")
		}
		held := func(ms ...*member) int {
			return int(w.sum("dunlin_storage_data_bytes", ms...) + w.sum("dunlin_storage_hint_bytes", ms...))
		}
		time.Sleep(2 * time.Minute)
		if n := held(live...); n > 2*len(largeDocument) || w.sum("dunlin_storage_keys", live...) != 0 {
			t.Errorf("the live members hold %d bytes", n)
		}
		w.must(down.start(false))
		time.Sleep(2 * time.Minute)
		for _, path := range paths {
			if !w.putOnce(path+"?ttl=20s", largeDocument, "first") {
				t.Errorf("the retry of %s is a new write", path)
			}
			w.expect(down, "GET "+path, "", atOnce, 404, "")
		}
		if n, dead := held(w.members...), w.sum("dunlin_storage_tombstones", w.members...); n > 2*len(largeDocument) || dead != 3*24 {
			t.Errorf("all members hold %d bytes, and %v tombstones", n, dead)
		}
	})
}

// The far side has a later write of one key, and an earlier write of another, which the expired value must go on hiding.
func TestASweepKeepsTheOrderOfWrites(t *testing.T) {
	inWard(t, 3, func(w ward) {
		w.must(w.makeBucket("lww", `{"conflict":"lww"}`))
		near, far := w.members[0], w.members[2]
		heal := w.cut((&strike{w: w.world}).around(far, false)...)
		time.Sleep(20 * time.Second)
		w.expect(far, "PUT /kv/lww/earlier?w=1", "old", atOnce, 204, "")
		time.Sleep(time.Second)
		for _, key := range []string{"lww/earlier", "lww/later", "siblings/k"} {
			w.expect(near, "PUT /kv/"+key+"?ttl=5s", largeDocument, atOnce, 204, "")
		}
		time.Sleep(time.Second)
		w.expect(far, "PUT /kv/lww/later?w=1", "new", atOnce, 204, "")
		w.expect(far, "PUT /kv/siblings/k?w=1", "new", atOnce, 204, "")
		time.Sleep(time.Minute)
		w.expect(near, "GET /metrics", "", 5*time.Second, 200, "dunlin_storage_swept_total 3\n")
		heal()
		time.Sleep(time.Minute)
		w.expect(far, "GET /kv/lww/earlier?r=all", "", atOnce, 404, "")
		w.expect(near, "GET /kv/lww/later?r=all", "", atOnce, 200, "new")
		w.expect(near, "GET /kv/siblings/k?r=all", "", atOnce, 200, "new")
	})
}

// Both sides of a split sweep a value. The far side's remnant must not pass for the one that the session has seen.
func TestASessionDoesNotMistakeOneRemnantForAnother(t *testing.T) {
	inWard(t, 3, func(w ward) {
		near, far := w.members[0], w.members[2]
		w.expect(near, "PUT /kv/b/k?w=all", "old", atOnce, 204, "")
		defer w.cut((&strike{w: w.world}).around(far, false)...)()
		time.Sleep(20 * time.Second)
		w.expect(near, "PUT /kv/b/k?replace=true&ttl=5s", largeDocument, atOnce, 204, "")
		time.Sleep(time.Second)
		w.expect(far, "PUT /kv/b/k?w=1&ttl=5s", largeDocument, atOnce, 204, "")
		time.Sleep(time.Minute)
		first, h, _ := w.sendWith(near, "GET", "/kv/b/k", "", http.Header{"Dunlin-Session": {"new"}})
		second, _, body := w.sendWith(far, "GET", "/kv/b/k?r=1&sloppy=false", "", http.Header{"Dunlin-Session": h["Dunlin-Session"]})
		if first != 404 || second != 503 {
			t.Errorf("%d, and then %d %s", first, second, body)
		}
	})
}

func TestOneFastClockSweepsNothingEarly(t *testing.T) {
	const fast = 40 * time.Minute
	for name, c := range map[string]struct {
		nodes int
		fault func(w ward)
	}{
		"jump":               {3, func(w ward) { w.members[0].setWrong(fast) }},
		"only member":        {1, func(w ward) { w.members[0].setWrong(fast) }},
		"only member starts": {1, func(w ward) { w.restart(w.members[0], fast) }},
		"starts alone":       {2, func(w ward) { w.must(w.members[1].stop()); w.restart(w.members[0], fast) }},
		"dispute": {2, func(w ward) {
			w.must(w.members[1].stop())
			w.restart(w.members[0], fast)
			w.must(w.members[1].start(false))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, c.nodes, func(w ward) {
				w.putOnce("/kv/b/k?ttl=20m", largeDocument, "first")
				w.putOnce("/kv/b/brief?ttl=5s", largeDocument, "first")
				c.fault(w)
				time.Sleep(3 * time.Minute)
				if n := w.sum("dunlin_storage_data_bytes", w.members[0]); int(n)/len(largeDocument) != 1 {
					t.Errorf("%v bytes are left, want one of the two values", n)
				}
			})
		})
	}
}

// A cut-off member may have renewed the key, and the expired state would count again.
func TestExpiredDocumentsWaitForAllMembersUnlessTheDiskIsFull(t *testing.T) {
	inWard(t, 3, func(w ward) {
		m := w.members[0]
		w.must(w.members[2].stop())
		w.putOnce("/kv/sick-documents/k?ttl=5s", largeDocument, "first")
		m.set(func() { m.free = 6 << 30 }) // short, but not full
		for _, full := range []bool{false, true} {
			time.Sleep(time.Minute)
			if n := w.sum("dunlin_storage_data_bytes", m); (int(n) < len(largeDocument)) != full {
				t.Errorf("%v bytes; the disk is full: %v", n, full)
			}
			m.set(func() { m.free = 4 << 30 })
		}
		m.set(func() { m.free = diskFree })
		time.Sleep(2 * time.Second)
		w.expect(m, "PATCH /kv/sick-documents/k", `{"a":1}`, atOnce, 204, "")
		w.expect(m, "GET /kv/sick-documents/k", "", atOnce, 200, `{"a":1}`)
	})
}

func TestAKeyAtRestGetsSmall(t *testing.T) {
	tier.Heavy(t)
	inWard(t, 3, func(w ward) {
		w.must(w.makeBucket("lww", `{"conflict":"lww"}`))
		w.must(w.makeBucket("expiring", `{"ttl":"24h"}`))
		paths, value := []string{"/kv/siblings/k", "/kv/lww/k", "/kv/sick-strong/k", "/kv/expiring/k"}, strings.Repeat("v", 100)
		versions := func() (all string) {
			for _, path := range paths {
				_, h, body := w.sendWith(w.members[1], "GET", path, "", http.Header{})
				all += h.Get("ETag") + body
			}
			return all
		}
		for i := range 400 {
			w.putOnce(paths[i%4]+"?replace=true", value, fmt.Sprint(i))
		}
		before := versions()
		time.Sleep(58 * time.Minute)
		for i := 360; i < 364; i++ {
			if !w.putOnce(paths[i%4]+"?replace=true", value, fmt.Sprint(i)) {
				t.Errorf("%s has forgotten a request within its hour", paths[i%4])
			}
		}
		time.Sleep(4 * time.Minute)
		size := w.sum("dunlin_storage_data_bytes", w.members...) / 12
		if t.Logf("%.0f bytes a record", size); size > 400 || versions() != before {
			t.Errorf("the keys were %s, and are %s", before, versions())
		}
	})
}

func TestFullDisksRenewLocksAndReap(t *testing.T) {
	inWard(t, 3, func(w ward) {
		const lock = "/kv/sick-strong/lock?ttl=30s"
		m := w.members[0]
		w.expect(m, "PUT /kv/b/large", largeDocument, atOnce, 204, "")
		_, h, _ := w.sendWith(m, "PUT", lock, "holder", http.Header{})
		for _, m := range w.members {
			m.set(func() { m.free = 1 << 30 }) // below a quarter of min-free
		}
		for i := range 9 {
			time.Sleep(10 * time.Second)
			w.expect(m, "PUT "+lock, "thief", atOnce, 507, "")
			status, next, body := w.sendWith(w.members[i%3], "PUT", lock, "holder", http.Header{"If-Match": {h.Get("ETag")}})
			if h = next; status != 204 {
				t.Fatalf("renewal %d: %d %s", i, status, body)
			}
			w.expect(m, "DELETE /kv/b?prefix=l", "", atOnce, 200, "")
		}
		w.must(w.sumIs("dunlin_storage_reaped_total", 3))
	})
}

func TestADropWaitsForRoom(t *testing.T) {
	inWard(t, 1, func(w ward) {
		m := w.members[0]
		w.expect(m, "PUT /kv/b/small", "v", atOnce, 204, "")
		m.set(func() { m.free = 1 << 30 })
		time.Sleep(2 * time.Second)
		w.expect(m, "DELETE /buckets/b?timeout=1s", "", 3*time.Second, 507, "")
		time.AfterFunc(time.Second, func() { m.set(func() { m.free = 2 << 30 }) })
		w.expect(m, "DELETE /buckets/b", "", 3*time.Second, 200, `"deleted":1`)
	})
}
