package backup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

var (
	oddKeys   = []string{"k", "a/b", "..", "%2F?#", " ", "\x00\xff\n", "ключ", strings.Repeat("long", 256)}
	oddTexts  = []string{"", "a", "a\x00b", "<\u2028>", `"\`, "é", "\x7f", "a/b"}
	oddValues = []string{
		"", "7", " 7\n", "-0", "99999999999999999999", "[]", `["b","a"]`, `["a"]`, `[1]`, "{}", `{"a":1.50}`, `{"b": null, "a": {"c": []}}`,
		`{"a":1,"a":2}`, "\xff\x00", "\xef\xbb\xbf{}", strings.Repeat("\x00", 70<<10),
	}
	eventualKinds = []client.Properties{
		{"conflict": nil, "type": nil}, {"conflict": "lww", "type": nil},
		{"conflict": nil, "type": "counter"}, {"conflict": nil, "type": "set"}, {"conflict": nil, "type": "document"},
	}
)

// history makes random requests to the buckets of one node.
type history struct {
	*rand.Rand
	t *testing.T
	c *client.Client
}

func pick[T any](h history, from ...T) T { return from[h.IntN(len(from))] }

// run gives a bucket a kind, and then writes its keys. Unless it is strong, its kind changes now and then.
func (h history) run(bucket string, kind client.Properties, steps int) {
	b := configure(h.t, h.c, bucket, kind)
	configure(h.t, h.c, bucket, client.Properties{"ttl": pick[any](h, nil, "2h"), "r": pick[any](h, nil, "one"), "session": h.IntN(2) == 0})
	for range steps {
		if kind["consistency"] == nil && h.IntN(steps) == 0 {
			kind = pick(h, eventualKinds...)
			configure(h.t, h.c, bucket, kind)
		}
		if err := h.write(b, kind["type"]); err != nil && (status(err) < 400 || status(err) >= 500) { // many writes do not fit the bucket
			h.t.Fatal(err)
		}
	}
}

func (h history) write(b *client.Bucket, typ any) (err error) {
	ctx, key := h.t.Context(), pick(h, oddKeys...)
	opt := pick(h, client.Write{}, client.Write{NoTTL: true}, client.Write{TTL: time.Hour})
	switch n := h.IntN(10); {
	case n == 0:
		_, err = b.Delete(ctx, key, client.Write{})
	case n < 4 || typ == nil:
		opt.ContentType, opt.ContentEncoding = pick(h, "application/json", "application/json", "text/plain", ""), pick(h, "", "", "", "gzip")
		opt.Replace = typ == nil && h.IntN(3) == 0
		_, err = b.Put(ctx, key, []byte(pick(h, oddValues...)), opt)
	case typ == "counter":
		_, _, err = b.Add(ctx, key, h.Int64N(200)-100, opt)
	case typ == "set":
		change := client.SetChange{Add: []string{pick(h, oddTexts...), pick(h, oddTexts...)}, Remove: []string{pick(h, oddTexts...)}}
		_, err = b.ChangeSet(ctx, key, change, opt)
	default:
		field := pick[any](h, nil, 1.5, pick(h, oddTexts...), []any{nil, map[string]any{}},
			map[string]any{pick(h, oddTexts...): pick[any](h, nil, true)})
		_, err = b.Patch(ctx, key, map[string]any{pick(h, oddTexts...): field}, opt)
	}
	return err
}

// unchangeable lists the keys of typed buckets that refuse a change, after trying one that has no effect on the value.
func unchangeable(t *testing.T, c *client.Client) map[string]bool {
	buckets, _, err := c.BucketProperties(t.Context())
	must(0, err)
	keys := map[string]bool{}
	for name, p := range buckets {
		b := c.Bucket(name)
		for _, key := range oddKeys {
			switch p["type"] {
			case "counter":
				_, _, err = b.Add(t.Context(), key, 0, client.Write{})
			case "set":
				_, err = b.ChangeSet(t.Context(), key, client.SetChange{Remove: []string{"absent"}}, client.Write{})
			case "document":
				_, err = b.Patch(t.Context(), key, map[string]any{}, client.Write{})
			default:
				continue
			}
			if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Status == http.StatusConflict {
				keys[name+"/"+key] = true
			} else if err != nil {
				t.Fatal(err)
			}
		}
	}
	return keys
}

// Each seed writes its own bucket of each kind. A new cluster must show the same after a restore, after a second one
// that keeps all, and after one that replaces further writes.
func TestAnyHistoryIsRestored(t *testing.T) {
	from, to := testnode.Start(t, withStrongBuckets), testnode.Start(t, withStrongBuckets)
	var buckets []string
	for seed := range tier.AllSeeds(2) {
		h := history{rand.New(rand.NewPCG(seed, 0)), t, from}
		for i, kind := range eventualKinds {
			buckets = append(buckets, fmt.Sprintf("seed%d-%d", seed, i))
			h.run(buckets[len(buckets)-1], kind, 24)
		}
	}
	h := history{rand.New(rand.NewPCG(0, 1)), t, from}
	h.run("strong", client.Properties{"consistency": "strong"}, 24)
	saved, want := save(t, from), contents(t, from)
	same := func(when string) {
		t.Helper()
		if diff := cmp.Diff(want, contents(t, to)); diff != "" {
			t.Fatalf("%s: %.3000s", when, diff)
		}
	}
	keys := mustRestore(t, to, saved, RestoreOptions{}).Keys
	same("restored")
	if res := mustRestore(t, to, saved, RestoreOptions{Existing: Keep}); res.Kept != keys || keys < 30 {
		t.Errorf("of %d keys, a second restore has kept %d", keys, res.Kept)
	}
	for _, name := range append(buckets, "strong") {
		b := to.Bucket(name)
		for e, err := range b.All(t.Context(), client.List{}) {
			if key := must(e, err).Key; h.IntN(2) == 0 {
				must(b.Delete(t.Context(), key, client.Write{}))
			} else {
				_, _ = b.Put(t.Context(), key, []byte(pick(h, "1", `["x"]`, `{"x":1}`)), client.Write{}) // the type may refuse it
			}
		}
	}
	mustRestore(t, to, saved, RestoreOptions{Existing: Replace})
	same("replaced")
	old := unchangeable(t, from)
	for key := range unchangeable(t, to) {
		if !old[key] {
			t.Errorf("%q has lost its type", key)
		}
	}
	if len(old) == 0 {
		t.Error("no history has left a value that is older than its bucket's type")
	}
}
