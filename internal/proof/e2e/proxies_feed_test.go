package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"
)

// followThrough reads a stream, and then goes on with a long poll. A proxy that holds events back runs into the time limit: the heartbeats
// of a minute do not fill its buffer.
func followThrough(t *testing.T, base string) {
	want(t, 200, "PUT", base+"/buckets/followed", `{"changes":"2h"}`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", base+"/changes/followed?cursor=now", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var page struct{ Cursor string }
	lines := bufio.NewScanner(res.Body)
	await := func(text string) {
		t.Helper()
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok && strings.Contains(data, text) {
				if err := json.Unmarshal([]byte(data), &page); err != nil {
					t.Fatal(err)
				}
				return
			}
		}
		t.Fatalf("the stream has ended before %s: %v", text, lines.Err())
	}
	await(`"cursor"`)
	for _, value := range []string{"tea", "milk"} {
		want(t, 204, "PUT", base+"/kv/followed/"+value, value)
		await(`"value":"` + value + `"`)
	}
	want(t, 204, "DELETE", base+"/kv/followed/tea", "")
	for body := ""; !strings.Contains(body, `{"key":"tea","deleted":true}`); {
		body = want(t, 200, "GET", base+"/changes/followed?wait=10s&cursor="+page.Cursor, "").body
		if err := json.Unmarshal([]byte(body), &page); err != nil || ctx.Err() != nil {
			t.Fatalf("%s: %v", body, err)
		}
	}
}
