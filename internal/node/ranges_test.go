package node

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// rangeBuckets are the kinds of bucket, with a value that each takes.
var rangeBuckets = map[string]struct{ properties, value string }{
	"siblings": {`{}`, "v"}, "lww": {`{"conflict":"lww"}`, "v"}, "pairs": {`{"n":2}`, "v"}, "strong": {beStrong, "v"},
	"counter": {`{"type":"counter"}`, "1"}, "set": {`{"type":"set"}`, `["a"]`}, "document": {`{"type":"document"}`, `{"a":1}`},
}

func TestRangesThroughEveryNode(t *testing.T) {
	t.Parallel()
	var clock skewed
	var nodes []*Node
	var urls []string
	for _, c := range settings(t, 4) {
		c.Partitions, c.DefaultTimeout = 8, 30*time.Second
		nodes = append(nodes, startAt(t, c, &clock))
		urls = append(urls, nodes[len(nodes)-1].Addr().String())
	}
	ready(t, nodes...)
	c, err := client.New(urls, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i, name := range slices.Sorted(maps.Keys(rangeBuckets)) {
		for _, n := range nodes {
			poll.Eventually(t, time.Minute, "the bucket "+name+" has its properties", func() error {
				if r := askNode(t, n, "PUT /buckets/"+name, rangeBuckets[name].properties); r.status != http.StatusOK {
					return fmt.Errorf("status %d: %s", r.status, r.body)
				}
				return nil
			})
		}
		t.Run(name, func(t *testing.T) {
			m := rangeModel{T: t, rnd: rand.New(rand.NewPCG(uint64(i), 0)), bucket: c.Bucket(name), live: map[string]bool{}}
			m.fill(rangeBuckets[name].value, &clock)
			for range 12 {
				m.compare()
			}
			for range 3 {
				m.deleteRange()
			}
		})
	}
	t.Run("HTTP", func(t *testing.T) { rangesOverHTTP(t, nodes[0]) })
	t.Run("an empty range does not hide that w cannot be reached", func(t *testing.T) {
		if err := nodes[3].Stop(); err != nil {
			t.Fatal(err)
		}
		askNode(t, nodes[0], "DELETE /kv/h?prefix=none", "").is(t, 200, `{"deleted":0,"incomplete":true,"missing":["n4"]}`)
		askNode(t, nodes[0], "DELETE /kv/h?prefix=none&w=all", "").is(t, 503, `"outcome":"none"`)
	})
}

// rangeModel compares a bucket with a set of its live keys.
type rangeModel struct {
	*testing.T
	rnd    *rand.Rand
	bucket *client.Bucket
	live   map[string]bool
}

// text returns from least to most bytes, of which the extremes are likely.
func (m *rangeModel) text(least, most int) string {
	b := make([]byte, least+m.rnd.IntN(most-least+1))
	for i := range b {
		b[i] = "\x00a/\xff"[m.rnd.IntN(4)]
	}
	return string(b)
}

// fill writes keys, of which some are deleted and some have expired afterwards.
func (m *rangeModel) fill(value string, clock *skewed) {
	for range 40 {
		key, write := m.text(1, 3), client.Write{Replace: true, ContentType: "application/json"}
		if _, known := m.live[key]; known {
			continue
		}
		fate := m.rnd.IntN(5)
		if fate == 0 {
			write.TTL = time.Minute
		}
		_, err := m.bucket.Put(m.Context(), key, []byte(value), write)
		if err == nil && fate == 1 {
			_, err = m.bucket.Delete(m.Context(), key, client.Write{})
		}
		if err != nil {
			m.Fatal(err)
		}
		m.live[key] = fate > 1
	}
	clock.set(clock.about() + 2*time.Minute)
}

func (m *rangeModel) want(opt client.List) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(m.live)) {
		if m.live[key] && strings.HasPrefix(key, opt.Prefix) && key > opt.After && (opt.Before == "" || key < opt.Before) {
			keys = append(keys, key)
		}
	}
	if opt.Reverse {
		slices.Reverse(keys)
	}
	return keys
}

func (m *rangeModel) check(opt client.List) {
	var got []string
	for e, err := range m.bucket.All(m.Context(), opt) {
		if err != nil {
			m.Fatalf("%#v: %v", opt, err)
		}
		got = append(got, e.Key)
	}
	if want := m.want(opt); !slices.Equal(got, want) {
		m.Fatalf("%#v:\n got %q\nwant %q", opt, got, want)
	}
}

func (m *rangeModel) compare() {
	m.check(client.List{
		Prefix: m.text(0, m.rnd.IntN(2)), After: m.text(0, 2*m.rnd.IntN(2)), Before: m.text(0, 3),
		Reverse: m.rnd.IntN(3) > 0, Values: m.rnd.IntN(3) == 0, Limit: 1 + m.rnd.IntN(5),
	})
}

func (m *rangeModel) deleteRange() {
	opt := client.DeleteRange{Prefix: m.text(1, 1)}
	opt.After, opt.Before = opt.Prefix+m.text(0, 1), opt.Prefix+m.text(1, 2)
	want := m.want(client.List{Prefix: opt.Prefix, After: opt.After, Before: opt.Before})
	if deleted, err := m.bucket.DeleteRange(m.Context(), opt); err != nil || int(deleted) != len(want) {
		m.Fatalf("%#v: %d deleted, want %q; %v", opt, deleted, want, err)
	}
	for _, key := range want {
		m.live[key] = false
	}
	m.check(client.List{Reverse: true})
}

func rangesOverHTTP(t *testing.T, n *Node) {
	for _, key := range []string{"a/1", "a/2", "a/3", "b"} {
		askNode(t, n, "PUT /kv/h/"+key, "v").is(t, 204)
	}
	page := askNode(t, n, "GET /kv/h?prefix=a/&after=a/1&reverse=true&limit=1", "").is(t, 200, `"keys":["a/3"]`)
	next, _, _ := strings.Cut(strings.TrimPrefix(page.header.Get("Link"), "<"), ">")
	askNode(t, n, "GET "+next, "").is(t, 200, `{"keys":["a/2"]}`)
	askNode(t, n, "GET /kv/h?after=b&before=a", "").is(t, 200, `{"keys":[]}`)
	for query, parameter := range map[string]string{
		"": "prefix", "prefix=": "prefix", "before=b": "prefix", "prefix=a&before=": "before", "prefix=none&w=9": "w",
		"prefix=a&after=": "after", "prefix=a&limit=1": "limit", "prefix=a&reverse=true": "reverse",
	} {
		askNode(t, n, "DELETE /kv/h?"+query, "").is(t, 400, `"parameter":"`+parameter+`"`, `"outcome":"none"`)
	}
	askNode(t, n, "DELETE /kv/h?prefix=a", "before=a/2").is(t, 400, "no body")
	askNode(t, n, "DELETE /kv/h?prefix=a", "", "Idempotency-Key", "once").is(t, 400, "for one key")
	askNode(t, n, "DELETE /kv/h?prefix=a&consistency=strong", "").is(t, 409)
	askNode(t, n, "DELETE /kv/h?prefix=a/&before=a/3", "").is(t, 200, `{"deleted":2}`)
	askNode(t, n, "GET /kv/h", "").is(t, 200, `{"keys":["a/3","b"]}`)
}
