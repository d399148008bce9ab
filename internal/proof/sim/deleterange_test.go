package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// erased are the kinds of buckets that have hints, with their properties.
var erased = map[string]string{"e-plain": `{"ttl":null}`, "e-lww": `{"conflict":"lww"}`, "e-counter": `{"type":"counter"}`}

func (w ward) makeErased() {
	for bucket, properties := range erased {
		w.must(w.makeBucket(bucket, properties))
	}
}

// fillRange writes the keys ann/0, ann/1 and so on.
func (w ward) fillRange(m *member, bucket string, keys int, query string) {
	w.t.Helper()
	for i := range keys {
		if bucket == "e-counter" { // a PUT would need a read
			w.expect(m, fmt.Sprintf("POST /kv/%s/ann/%d?add=1&%s", bucket, i, query), "", 5*time.Second, 200, "")
		} else {
			w.expect(m, fmt.Sprintf("PUT /kv/%s/ann/%d?%s", bucket, i, query), "1", 5*time.Second, 204, "")
		}
	}
}

// expectErased lets hints and repairs arrive, and checks that no replica has a key.
func (w ward) expectErased() {
	w.t.Helper()
	time.Sleep(30 * time.Second)
	for bucket := range erased {
		w.expect(w.members[0], "GET /kv/"+bucket+"?r=all", "", time.Second, 200, `{"keys":[]}`)
	}
}

// deleteUntilPlain repeats a DELETE at n1 until its answer is not incomplete. For an empty range, that waits until n1 hears all members.
func (w ward) deleteUntilPlain(path string) {
	w.t.Helper()
	w.must(w.until(time.Minute, "a plain answer", func() error {
		answer, err := call(w.observer, "DELETE", w.members[0].url()+path, "")
		if err == nil && strings.Contains(answer, "incomplete") {
			return errors.New(answer)
		}
		return err
	}))
}

func between(as, bs []*member) (ls []link) {
	for _, a := range as {
		for _, b := range bs {
			ls = append(ls, link{a.name, b.name}, link{b.name, a.name})
		}
	}
	return ls
}

// Two of five nodes acknowledge writes during a split. Some of the writes are only in their hints when the split ends.
func TestARangeDeleteWaitsForHintsAfterASplit(t *testing.T) {
	for bucket := range erased {
		inWard(t, 5, func(w ward) {
			w.makeErased()
			heal := w.cut(between(w.members[:3], w.members[3:])...)
			time.Sleep(15 * time.Second)
			w.fillRange(w.members[3], bucket, 30, "")
			heal()
			w.deleteUntilPlain("/kv/other?prefix=x")
			w.expect(w.members[0], "DELETE /kv/"+bucket+"?prefix=ann/", "", 6*time.Second, 200, `{"deleted":30}`)
			w.expectErased()
		})
	}
}

// The split ends, except between n2 and n4. So both answer n1, but n4 cannot deliver its hints for n2.
func TestARangeDeleteNamesTheHoldersOfHintsThatAreStuck(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.makeErased()
		healFirst, healRest := w.cut(between(w.members[:3], w.members[3:])...), w.cut(between(w.members[1:2], w.members[3:4])...)
		time.Sleep(15 * time.Second)
		w.fillRange(w.members[3], "e-plain", 30, "")
		healFirst()
		time.Sleep(30 * time.Second)
		w.expect(w.members[0], "DELETE /buckets/e-plain?timeout=1s", "", 4*time.Second, 200, `"incomplete":true,"missing":["n4"]`)
		healRest()
		time.Sleep(30 * time.Second)
		w.expect(w.members[0], "DELETE /buckets/e-plain", "", time.Second, 200, `{"deleted":0}`)
		w.expectErased()
	})
}

// Only n3 stores some writes with w=1: new keys, and second versions of keys that all hold. No hint exists, because all nodes
// are primaries.
func TestARangeDeleteFindsWritesOnOnePrimary(t *testing.T) {
	inWard(t, 3, func(w ward) {
		w.makeErased()
		for bucket := range erased {
			w.fillRange(w.members[0], bucket, 5, "w=all")
		}
		heal := w.cutStreams(between(w.members[:2], w.members[2:])...)
		time.Sleep(15 * time.Second)
		for bucket := range erased {
			w.fillRange(w.members[2], bucket, 10, "w=1&r=1&sloppy=false")
		}
		heal()
		for bucket := range erased {
			w.deleteUntilPlain("/kv/" + bucket + "?prefix=ann/&r=1")
		}
		w.expectErased()
	})
}

func TestARangeDeleteWorksWithAMemberDown(t *testing.T) {
	inWard(t, 5, func(w ward) {
		m := w.members[0]
		buckets := map[string]string{"e-strong": `{"consistency":"strong"}`, "e-strict": `{"sloppy":false}`, "e-lww": erased["e-lww"]}
		for bucket, properties := range buckets {
			w.must(w.makeBucket(bucket, properties))
			w.fillRange(m, bucket, 10, "")
		}
		time.Sleep(time.Second)
		w.must(w.members[4].crash(true)) // the first request has to notice it
		const marked = `{"deleted":10,"incomplete":true,"missing":["n5"]}`
		w.expect(m, "DELETE /kv/e-strict?prefix=ann/", "", 4*time.Second, 200, marked)
		time.Sleep(15 * time.Second)
		w.expect(m, "DELETE /buckets/e-lww", "", time.Second, 200, marked)
		w.expect(m, "GET /buckets/e-lww", "", atOnce, 200, `"conflict":"siblings"`)
		w.expect(m, "DELETE /kv/e-strong?prefix=ann/", "", time.Second, 200, `{"deleted":10}`)
	})
}

// n3 answers the question about hints, and dies while the node waits for the hints for n2.
func TestARangeDeleteOutlivesAMemberThatDiesMidway(t *testing.T) {
	inWard(t, 5, func(w ward) {
		m := w.members[0]
		w.fillRange(m, "b", 20, "w=all")
		w.must(w.members[1].stop())
		time.Sleep(15 * time.Second)
		w.fillRange(m, "b", 20, "w=all")
		w.must(w.members[1].start(false))
		w.deleteUntilPlain("/kv/other?prefix=x")
		died := make(chan error)
		time.AfterFunc(100*time.Millisecond, func() { died <- w.members[2].crash(false) })
		_, status, answer := timed(t, w.world, m, "DELETE /kv/b?prefix=ann/", "")
		w.must(<-died)
		if status != 200 || !strings.Contains(answer, `{"deleted":20,"incomplete":true,"missing":[`) || !strings.Contains(answer, "n3") {
			t.Errorf("%d %s", status, answer)
		}
	})
}

// Keys on which all regions agree cost no far round trip each. A key that only a far region holds yet is deleted, too.
func TestARangeDeleteAsksAllRegionsOnce(t *testing.T) {
	withRegions(t, 1, 1, func(t *testing.T, world *world) {
		w := ward{world, t}
		time.Sleep(time.Minute)
		near := w.in(nyc)[0]
		far := w.members[slices.IndexFunc(w.members, func(m *member) bool { return m != near })]
		w.fillRange(near, "b", 640, "")
		time.Sleep(5 * time.Second)
		w.expect(near, "DELETE /kv/b?prefix=ann/", "", time.Second, 200, `{"deleted":640}`)
		w.expect(far, "PUT /kv/b/bob/1", "v", localLimit, 204, "")
		w.expect(near, "DELETE /kv/b?prefix=bob/", "", 2*time.Second, 200, `{"deleted":1}`)
	})
}
