package api

import (
	"encoding/json"
	"fmt"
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
