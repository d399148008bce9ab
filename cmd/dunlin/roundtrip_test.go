package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomBytes(r *rand.Rand, least int) []byte {
	b := make([]byte, least+r.IntN(20))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// fill writes random keys, some with several values.
func fill(t *testing.T, b *client.Bucket, r *rand.Rand) {
	t.Helper()
	keys := []string{"null", `"a"`, "a\nb", "a/b%2F", ".", "..", "\ufffd", "\ufeffmark", "<&>\u2028", "\x00", " ", "7", "next", "{}"}
	for range 40 {
		keys = append(keys, string(randomBytes(r, 1)))
	}
	for _, key := range keys {
		for range pick(r, 1, 1, 1, 2, 3) {
			value := pick(r, randomBytes(r, 0), randomBytes(r, 1), []byte("text\r\n"), []byte("null"), []byte(`{"a":1}`), []byte("\ufffd"))
			opt := client.Write{
				ContentType:     pick(r, "", "text/plain", "application/json", "image/png", `text/csv; header="present"`),
				ContentEncoding: pick(r, "", "", "gzip"),
				TTL:             pick(r, 0, 0, time.Hour),
			}
			if _, err := b.Put(t.Context(), key, value, opt); err != nil {
				t.Fatalf("%q: %v", key, err)
			}
		}
	}
}

// held is what a bucket holds, without what belongs to each write alone. An
// expiry is the same when it is within a minute.
func held(ctx context.Context, t *testing.T, b *client.Bucket) map[string][]string {
	t.Helper()
	out := map[string][]string{}
	for e, err := range b.All(ctx, client.List{Values: true}) {
		if err != nil {
			t.Fatal(err)
		}
		values := e.Siblings
		if len(values) == 0 {
			values = []client.Sibling{{Value: e.Value, ContentType: e.ContentType, ContentEncoding: e.ContentEncoding, Expires: e.Expires}}
		}
		for _, v := range values {
			soon := !v.Expires.IsZero() && time.Until(v.Expires) > 50*time.Minute
			out[e.Key] = append(out[e.Key], fmt.Sprintf("%q %s %s %t", v.Value, v.ContentType, v.ContentEncoding, soon))
		}
		slices.Sort(out[e.Key])
	}
	return out
}

// What kv ls writes, load reads back into another bucket, byte for byte.
func TestWhatIsListedCanBeLoaded(t *testing.T) {
	c := testnode.Start(t)
	url := c.Endpoints()[0]
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	fill(t, c.Bucket("from"), rand.New(rand.NewPCG(seed, 0)))
	var lines, out, notes bytes.Buffer
	if code := run(t.Context(), []string{"kv", "ls", "from", "--values", "-o", "json", "--url", url}, &streams{out: &lines, err: &notes}); code != 0 {
		t.Fatal(notes.String())
	}
	path := filepath.Join(t.TempDir(), "dump.ndjson")
	if err := os.WriteFile(path, lines.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, flags := range [][]string{nil, {"--restart"}} { // the second one finds all there
		args := append([]string{"load", path, "--bucket", "to", "--url", url}, flags...)
		if code := run(t.Context(), args, &streams{out: &out, err: &notes}); code != 0 {
			t.Fatal(notes.String())
		}
		if diff := cmp.Diff(held(t.Context(), t, c.Bucket("from")), held(t.Context(), t, c.Bucket("to"))); diff != "" {
			t.Error(diff)
		}
	}
	if !strings.Contains(out.String(), "were there already") {
		t.Errorf("said %s", out.String())
	}
}
