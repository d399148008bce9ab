package sim

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// datedKey returns an Idempotency-Key as a client makes it whose clock is wrong by so much.
func datedKey(wrong time.Duration) http.Header {
	ms := time.Now().Add(wrong).UnixMilli()
	return http.Header{"Idempotency-Key": {fmt.Sprintf("%08x-%04x-7000-8000-000000000000", ms>>16, ms&0xffff)}}
}

// put sends a write that must succeed, and reports whether the answer is degraded.
func (w ward) put(m *member, path, value string, h http.Header) (degraded bool) {
	w.t.Helper()
	status, answer, body := w.sendWith(m, "PUT", path, value, h)
	if status != 204 {
		w.t.Errorf("%s at %s: %d %s", path, m.name, status, body)
	}
	return answer.Get("Dunlin-Degraded") != ""
}

// split cuts the first two members off from the others, and waits until all have noticed.
func (w ward) split() (heal func()) {
	var ls []link
	for _, a := range w.members[:2] {
		for _, b := range w.members[2:] {
			ls = append(ls, link{a.name, b.name}, link{b.name, a.name})
		}
	}
	end := w.cut(ls...)
	time.Sleep(30 * time.Second)
	return func() {
		end()
		time.Sleep(2 * time.Minute)
	}
}

func TestTwoNodesTakeEveryOrdinaryWrite(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.must(w.makeBucket("lww", `{"conflict":"lww"}`))
		heal := w.split()
		var paths []string
		degraded := 0
		for i := range 60 {
			path := fmt.Sprintf("/kv/%s/k%d", []string{"siblings", "lww"}[i%2], i)
			paths = append(paths, path)
			status, _, _ := w.sendWith(w.members[0], "GET", path, "", http.Header{})
			if status == 503 {
				degraded++
				w.expect(w.members[0], "PUT "+path+"?replace=true&sloppy=false&w=1", "strict", atOnce, 503, `"none"`)
				w.expect(w.members[0], "DELETE "+path, "", atOnce, 503, `"none"`)
				if got, _, _ := w.sendWith(w.members[0], "PUT", path, "new", http.Header{"If-None-Match": {"*"}}); got != 503 {
					t.Errorf("%s: a condition that nobody can check gets %d", path, got)
				}
			}
			if said := w.put(w.members[0], path+"?replace=true", "first", datedKey(0)); said != (status == 503) {
				t.Errorf("%s: a read gets %d, and the write is degraded: %v", path, status, said)
			}
			w.put(w.members[1], path+"?replace=true&r=all", "second", datedKey(5*time.Minute))
			w.put(w.members[0], path+"?replace=true&session=true", "third", datedKey(-5*time.Minute))
			w.put(w.members[1], path+"?replace=true", "last", datedKey(-time.Minute))
		}
		if degraded < 10 {
			t.Errorf("only %d keys lack a quorum", degraded)
		}
		heal()
		for _, path := range paths {
			w.expect(w.members[4], "GET "+path+"?r=all", "", atOnce, 200, "last")
		}
	})
}

// One side of a split takes a write and its successor. A proxy resends the first write to the other side.
func TestAResentWriteDoesNotWinAcrossASplit(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.must(w.makeBucket("lww", `{"conflict":"lww"}`))
		heal, sides := w.split(), []*member{w.members[0], w.members[4]}
		for i := range 40 {
			path, first := fmt.Sprint("/kv/lww/k", i), datedKey(0)
			w.put(sides[i%2], path, "first", first)
			w.put(sides[i%2], path, "later", datedKey(0))
			if i >= 20 {
				if status, _, _ := w.sendWith(sides[1-i%2], "GET", path, "", http.Header{}); status == 503 {
					w.put(sides[1-i%2], path, "later", datedKey(0)) // an unchecked retry also loses to the later writes that it can read
				}
				path += "?since=0&replace=true"
			}
			w.put(sides[1-i%2], path, "first", first)
		}
		heal()
		for i := range 40 {
			w.expect(w.members[2], fmt.Sprint("GET /kv/lww/k", i, "?r=all"), "", atOnce, 200, "later")
		}
	})
}

// The first attempt has met a dead node, and the client's clock is slow.
func TestARetryWinsOrSaysThatItIsDegraded(t *testing.T) {
	inWard(t, 5, func(w ward) {
		w.must(w.makeBucket("lww", `{"conflict":"lww"}`))
		defer w.split()()
		checked := 0
		for i := range 20 {
			path := fmt.Sprint("/kv/lww/k", i)
			w.put(w.members[4], path, "old", http.Header{})
			if !w.put(w.members[4], path+"?since=0&replace=true", "new", datedKey(-time.Minute)) {
				checked++
				w.expect(w.members[4], "GET "+path, "", atOnce, 200, "new")
			}
		}
		if checked < 5 {
			t.Errorf("only %d keys have a quorum", checked)
		}
	})
}

// Hints say nothing of the values that the primaries hold.
func TestAWriteThatHasReadOnlyHintsIsDegraded(t *testing.T) {
	inWard(t, 5, func(w ward) {
		defer w.split()()
		m, orphans := w.members[0], 0
		for i := range 100 {
			path := fmt.Sprint("/kv/b/k", i)
			w.put(m, path, "hinted", http.Header{})
			if status, _, _ := w.sendWith(m, "GET", path+"?pr=1", "", http.Header{}); status != 503 {
				continue
			}
			orphans++
			for _, h := range []http.Header{{}, {}, datedKey(0)} {
				if status, answer, _ := w.sendWith(m, "DELETE", path, "", h); status != 204 || answer.Get("Dunlin-Degraded") == "" {
					t.Errorf("DELETE %s: %d %v", path, status, answer)
				}
			}
			if !w.put(m, path, "new", http.Header{"If-None-Match": {"*"}}) {
				t.Errorf("%s: the condition passes without a warning", path)
			}
		}
		if orphans == 0 {
			t.Error("every key has a primary")
		}
	})
}

func TestALateRetryOnABusyKeyIsRecognized(t *testing.T) {
	inWard(t, 3, func(w ward) {
		const path = "/kv/b/k?replace=true"
		w.put(w.members[2], path, "first", http.Header{"Idempotency-Key": {"first"}, "If-None-Match": {"*"}})
		w.must(w.members[2].crash(false))
		for i := range 100 {
			w.putOnce(path, "later", fmt.Sprint(i))
		}
		if !w.putOnce(path, "first", "first") {
			t.Error("the retry is a new write")
		}
		w.put(w.members[1], path, "first", http.Header{"Idempotency-Key": {"first"}, "If-None-Match": {"*"}})
		w.expect(w.members[1], "GET /kv/b/k", "", atOnce, 200, "later")
	})
}
