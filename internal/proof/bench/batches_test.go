package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// A batch answers 200 even if its lines fail. Such a request must not count as stored, and no key may be written twice.
func TestABatchCountsOnlyIfAllLinesAreStored(t *testing.T) {
	keys := map[string]bool{}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer strings.Builder
		for lines := json.NewDecoder(r.Body); lines.More(); {
			var line struct{ Key string }
			if err := lines.Decode(&line); err != nil || keys[line.Key] {
				t.Errorf("key %q: %v", line.Key, err)
				return
			}
			status := 204
			if keys[line.Key] = true; len(keys) == batchRecords+7 {
				status = 503
			}
			fmt.Fprintf(&answer, `{"status":%d,"node":"n1"}`+"\n", status)
		}
		_, _ = io.WriteString(w, answer.String())
	}))
	defer srv.Close()
	c, err := batchLoads[2].dialer([]string{srv.URL})(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i, want := range []loadgen.Class{loadgen.OK, loadgen.Failed, loadgen.OK} {
		if got := c.Do(&loadgen.Op{Kind: loadgen.Put, Value: []byte("v")}); got.Class != want {
			t.Errorf("request %d: %+v", i, got)
		}
	}
}

func TestBatchesAreComparedWithEtcdInTheSameRound(t *testing.T) {
	b := &batches{Settings: settings{Rounds: 2}}
	for round, cpu := range []float64{50, 100} {
		for i, l := range batchLoads {
			b.Runs = append(b.Runs, measurement{Round: round, Server: l.name, Load: loadPut, CPU: cpu * float64(i+1), Rate: 1000, Errors: int64(i)})
		}
	}
	if text, want := b.markdown(), "| dunlin, `POST /batch` | 150 (100–200) | 2.00 | 1000 | 2 |"; !strings.Contains(text, want) {
		t.Errorf("%q is not in\n%s", want, text)
	}
}
