package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestTypeNoneStoresPlainValuesInATypedBucket(t *testing.T) {
	w := newTypedWorld(t)
	w.want(204, "PUT", "/kv/set/k", `["a"]`)
	seen := w.want(200, "GET", "/kv/set/k?type=none", "").Header().Get(headerContext)
	w.want(204, "PUT", "/kv/set/k?type=none", "no set", headerContext, seen)
	if got := w.want(200, "GET", "/kv/set/k", "").Body.String(); got != "no set" {
		t.Errorf("the key holds %q", got)
	}
	w.want(409, "POST", "/kv/set/k", `{"add":["b"]}`)
	w.want(204, "PUT", "/kv/set/k?type=none", "packed", "Content-Encoding", "gzip")
	w.want(300, "GET", "/kv/set/k", "")
	w.want(400, "PUT", "/kv/set/k?type=counter", "1")
}

func TestOversizeRaisesLimitsWithoutRemovingThem(t *testing.T) {
	w := newTypedWorld(t)
	document := func(size int) string { return `{"a":"` + strings.Repeat("x", size) + `"}` }
	w.want(413, "PUT", "/kv/document/k", document(300<<10))
	w.want(204, "PUT", "/kv/document/k?oversize=true", document(1000<<10))
	w.want(413, "PUT", "/kv/document/k?oversize=true", document(1<<20-10))
	w.want(413, "PATCH", "/kv/document/k", `{"b":1}`)
	for i := range 400 {
		w.want(204, "PUT", "/kv/plain/k?oversize=true", fmt.Sprint(i))
	}
	w.want(409, "PUT", "/kv/plain/k?oversize=true", "one too many")
}

func TestOnlyAnAdminWritesPastTypesAndLimits(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	const put = `{"op":"put","bucket":"b","key":"k","value":"v"}`
	for _, query := range []string{"?type=none", "?oversize=true"} {
		for letter, want := range map[rune]int{'w': 403, 'W': 403, 'a': 204} {
			before := w.changes()
			single := w.with(credentials[letter], "PUT", "/kv/b/k"+query, "v")
			line := w.with(credentials[letter], "POST", "/batch"+query, put).Body.String()
			if single.Code != want || !strings.Contains(line, fmt.Sprintf(`"status":%d`, want)) || (w.changes() == before) != (want == 403) {
				t.Errorf("%s with %c: %d, and in a batch %s", query, letter, single.Code, line)
			}
		}
	}
}

func TestOnlyThePutsOfABatchPassTypesAndLimits(t *testing.T) {
	w := newTypedWorld(t)
	for query, line := range map[string]struct{ text, want string }{
		"oversize=true": {`{"op":"change","bucket":"set","key":"k","add":["` + strings.Repeat("x", 900<<10) + `"]}`, `"status":413`},
		"type=none":     {`{"op":"change","bucket":"set","key":"k","add":["a"]}`, `"status":204`},
	} {
		if got := w.want(200, "POST", "/batch?"+query, line.text).Body.String(); !strings.Contains(got, line.want) {
			t.Errorf("%s: %.300s", query, got)
		}
	}
}
