package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
)

// batch does the gets and the puts of text that an import sends.
func (f *fakeCluster) batch(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	for line := range strings.Lines(string(body)) {
		var op map[string]string
		_ = json.Unmarshal([]byte(line), &op)
		key := op["bucket"] + "/" + op["key"]
		result := map[string]any{"status": http.StatusNotFound, "node": "fake", "acks": "2/3"}
		if op["op"] == "put" {
			put := httptest.NewRequestWithContext(r.Context(), http.MethodPut, "/", strings.NewReader(op["value"]))
			put.Header = http.Header{"Content-Type": {op["content_type"]}, "Idempotency-Key": {op["idempotency_key"]}}
			put.Header.Set("If-None-Match", op["if_none_match"])
			put.Header.Set("Dunlin-Context", op["context"])
			answer := httptest.NewRecorder()
			f.put(answer, put, key)
			if result["status"] = answer.Code; answer.Code >= 400 {
				result["problem"] = json.RawMessage(answer.Body.Bytes())
			}
		} else if len(f.keys[key]) > 0 {
			var siblings []map[string]string
			for _, v := range f.keys[key] {
				siblings = append(siblings, map[string]string{"value": v.text, "content_type": v.contentType})
			}
			result["status"], result["siblings"] = http.StatusMultipleChoices, siblings
			result["context"] = strconv.Itoa(f.keys[key][len(f.keys[key])-1].dot)
		}
		if r.Context().Err() != nil || json.NewEncoder(w).Encode(result) != nil {
			return
		}
	}
}
