package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestATraceLeavesAStoredValueAsItIs(t *testing.T) {
	w := newWorld(t, Options{})
	for i, value := range []string{`null`, `{"id":9007199254740993}`, `{"trace":"mine"}`, `{"b": 1, "a": 1.0}`, `[1]`, `{`, ``} {
		for j, media := range []string{"application/json", objectType} {
			key := fmt.Sprintf("/kv/b/k%d-%d?trace=1", i, j)
			for _, request := range [][]string{
				{"PUT", key + "&returnbody=true", value, "Content-Type", media},
				{"GET", key, ""},
				{"GET", key, "", "Range", "bytes=0-0"},
			} {
				res := w.want(200, request[0], request[1], request[2], append(request[3:], "Accept", "application/json")...)
				var doc struct {
					Value       *string
					ContentType string `json:"content_type"`
					Trace       []traceJSON
				}
				err := json.Unmarshal(res.Body.Bytes(), &doc)
				if err != nil || doc.Value == nil || *doc.Value != value || doc.ContentType != media || doc.Trace == nil {
					t.Errorf("%q: %s, %v", request, res.Body, err)
				}
			}
		}
	}
}

func TestTraceInHeaderOrBody(t *testing.T) {
	w := newWorld(t, Options{})
	for _, tc := range []struct {
		status                       int
		method, target, body, accept string
		inBody                       string
	}{
		{204, "PUT", "/kv/b/k?trace=1", "v", "", ""},
		{200, "PUT", "/kv/b/k?trace=1&returnbody=1", "v", "application/json", `"siblings"`},
		{300, "GET", "/kv/b/k?trace=1", "", "application/json", `"siblings"`},
		{204, "DELETE", "/kv/b/k?trace=true", "", "", ""},
		{200, "PUT", "/kv/b/other?trace=1", "v", "application/json", `"trace"`},
		{200, "GET", "/kv/b/other?trace=1", "", "application/json", `"value":"v"`},
		{404, "GET", "/kv/b/none?trace=1", "", "", ""},
		{404, "GET", "/kv/b/none?trace=1", "", "application/json", `"status":404`},
	} {
		if tc.status == 200 && tc.target == "/kv/b/k?trace=1&returnbody=1" {
			tc.status = 300 // the second write without a context
		}
		rec := w.want(tc.status, tc.method, tc.target, tc.body, "Accept", tc.accept)
		header := rec.Header().Get("Dunlin-Trace")
		switch {
		case tc.accept == "" && (!json.Valid([]byte(header)) || strings.Contains(header, "\n")):
			t.Errorf("%s %s: header %q", tc.method, tc.target, header)
		case tc.accept != "" && !strings.Contains(rec.Body.String(), tc.inBody):
			t.Errorf("%s %s: body %s, want %s", tc.method, tc.target, rec.Body, tc.inBody)
		}
	}
	if h := w.want(404, "GET", "/kv/b/k?trace=0", "").Header().Get("Dunlin-Trace"); h != "" {
		t.Errorf("a trace that nobody asked for: %s", h)
	}
}

func TestOnlyALongHeaderLeavesOutTheFirstRead(t *testing.T) {
	steps := []traceJSON{{Kind: "look", Detail: strings.Repeat("x", 1000)}, {Kind: "heard"}, {Kind: "mint"}, {Kind: "result"}}
	for context, want := range map[int]int{2500: 4, 3000: 2, 5000: 2} {
		h := http.Header{headerContext: {strings.Repeat("c", context)}}
		setTrace(h, steps)
		var got []traceJSON
		if err := json.Unmarshal([]byte(h.Get(headerTrace)), &got); err != nil || len(got) != want || got[want-1].Kind != "result" {
			t.Errorf("beside a context of %d bytes: %.20v, %v", context, got, err)
		}
	}
}
