package node

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

// overwrite sends the clients' write to the first node. It waits for all replicas, so that the next request finds equal copies.
func (c *counted) overwrite(key, query string, header ...string) http.Header {
	c.t.Helper()
	url, value := c.url(0, "/kv/b/"+key+"?replace=true&w=3"+query), strings.Repeat("v", 1<<10)
	req, err := http.NewRequestWithContext(c.t.Context(), "PUT", url, strings.NewReader(value))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Idempotency-Key", client.NewIdempotencyKey())
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer res.Body.Close()
	if b, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusNoContent {
		c.t.Fatalf("%s: %s %s", url, res.Status, b)
	}
	return res.Header
}

// A busy key has an object of 6.5 KB. Two replicas get that object, and no replica sends it back.
func TestWhatTheClientsWriteCosts(t *testing.T) {
	c := startCounted(t, 3)
	const keys = 10
	batch := func() {
		var b []byte
		for i := range keys {
			b = fmt.Appendf(b, `{"op":"put","bucket":"b","key":"%d","value":"v","idempotency_key":%q}`+"\n", i, client.NewIdempotencyKey())
		}
		if _, got := do(t, "POST", c.url(0, "/batch?replace=true&w=3"), b); strings.Count(string(got), `"status":204`) != keys {
			t.Fatalf("%s", got)
		}
	}
	for range 70 {
		batch()
	}
	for name, x := range map[string]struct {
		operation func()
		bytes     int64
	}{
		"put":             {func() { c.overwrite("0", "") }, 14 << 10},
		"conditional put": {func() { c.overwrite("0", "", "If-Match", "*") }, 14 << 10},
		"batch":           {batch, keys * 12 << 10},
	} {
		most := cost{x.bytes, 3, math.MaxInt64, math.MaxFloat64}
		if got := c.of(x.operation, most); !got.within(most) {
			t.Errorf("%s: %+v, at most %d bytes in 3 messages", name, got, x.bytes)
		}
	}
}

func TestATraceShowsTheFirstRead(t *testing.T) {
	c := startCounted(t, 3)
	var steps []struct{ Kind string }
	if err := json.Unmarshal([]byte(c.overwrite("k", "&r=3&trace=1").Get("Dunlin-Trace")), &steps); err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, s := range steps {
		if s.Kind != "hedge" { // on a busy machine
			kinds = append(kinds, s.Kind)
		}
	}
	const want = "look answer ask ask answer answer heard mint send send answer answer answer result"
	if got := strings.Join(kinds, " "); got != want {
		t.Errorf("the steps are %q, want %q", got, want)
	}
}
