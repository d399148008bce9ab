package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// withStrongBuckets lets a node hold strong buckets.
func withStrongBuckets(c *config.Config) { c.Durability = config.DurabilityFsync }

func configure(t *testing.T, c *client.Client, bucket string, p client.Properties) *client.Bucket {
	t.Helper()
	if err := SetProperties(t.Context(), c, c.Bucket(bucket), p); err != nil {
		t.Fatal(err)
	}
	return c.Bucket(bucket)
}

// shortfalls returns what a restore says about the buckets that it has not completed.
func shortfalls(res Restored) (text string) {
	for _, b := range res.Buckets {
		if b.Unfinished != nil {
			text += fmt.Sprintf("%s unfinished: %v\n", b.Name, b.Unfinished)
		}
		if b.Differs != nil {
			text += fmt.Sprintln(b.Differs)
		}
	}
	return text
}

// mustRestore fails unless the restore is complete.
func mustRestore(t *testing.T, c *client.Client, src Source, opt RestoreOptions) Restored {
	t.Helper()
	res, notes, err := restore(t, c, src, opt)
	if err != nil || res.Failed > 0 || shortfalls(res) != "" {
		t.Fatalf("%+v: %v, %s%.1000q", opt.Existing, err, shortfalls(res), notes)
	}
	return res
}

func TestMissingPropertiesAreNeverASuccess(t *testing.T) {
	c := testnode.Start(t, withStrongBuckets)
	for name, p := range map[string]client.Properties{
		"cache": {"conflict": "lww", "ttl": "24h"}, "locks": {"consistency": "strong"}, "views": {"type": "counter"},
	} {
		put(t, configure(t, c, name, p), "k", "1", client.Write{ContentType: "application/json"})
	}
	saved := save(t, c)
	for i, tc := range []struct {
		from     string
		used     string // what became of a key before the restore
		existing Existing
		keys     int64
		want     string
	}{
		{"cache", "written", Replace, 1, "dunlin bucket set b0 conflict=lww ttl=24h0m0s, or give --accept-properties"},
		{"locks", "written", Keep, 0, "b1 unfinished: it has consistency=none, and the backup has consistency=strong"},
		{"locks", "deleted", Refuse, 0, "has, or had, keys"},
		{"views", "written", Keep, 0, "dunlin bucket set b3 type=counter"},
	} {
		b := c.Bucket(fmt.Sprint("b", i))
		put(t, b, "early", "v", client.Write{})
		if tc.used == "deleted" {
			must(b.Delete(t.Context(), "early", client.Write{}))
		}
		before := must(b.Properties(t.Context()))
		opt := RestoreOptions{Buckets: []string{tc.from}, Into: fmt.Sprint("b", i), Existing: tc.existing}
		res, _, err := restore(t, c, saved, opt)
		if err != nil || res.Keys != tc.keys || !strings.Contains(shortfalls(res), tc.want) {
			t.Errorf("case %d: %d keys, %v, %s", i, res.Keys, err, shortfalls(res))
		}
		if after := must(b.Properties(t.Context())); !cmp.Equal(before, after) {
			t.Errorf("case %d: the properties have changed to %v", i, after)
		}
		opt.Existing, opt.AcceptProperties = Keep, true
		if res := mustRestore(t, c, saved, opt); res.Keys != 1-tc.keys {
			t.Errorf("case %d: accepted: %d keys", i, res.Keys)
		}
	}
}

func TestPropertiesThatSomebodyHasSetGetANote(t *testing.T) {
	c := testnode.Start(t)
	saved := written([]Bucket{{Name: "cache", Properties: client.Properties{"ttl": "24h0m0s"}}, {Name: "plain"}},
		jsonKey("cache", "k", "1"), jsonKey("plain", "k", "1"))
	for want, opt := range map[string]RestoreOptions{
		"has ttl=1h0m0s, and the backup has ttl=none":    {Buckets: []string{"plain"}, Into: "copy"},
		"has ttl=1h0m0s, and the backup has ttl=24h0m0s": {Buckets: []string{"cache"}, Into: "cache", Existing: Keep},
	} {
		b := configure(t, c, opt.Into, client.Properties{"ttl": "1h"})
		for _, opt.Existing = range []Existing{opt.Existing, Replace} {
			res, notes, err := restore(t, c, saved, opt)
			if err != nil || res.Keys != 1 || shortfalls(res) != "" || !strings.Contains(fmt.Sprint(notes), want) {
				t.Errorf("%+v, %q, %v", res, notes, err)
			}
		}
		if p := must(b.Properties(t.Context())); p["ttl"] != "1h0m0s" {
			t.Errorf("the properties have changed to %v", p)
		}
	}
}

// written returns a backup of the given buckets and keys, such as a cluster of several nodes would give.
func written(buckets []Bucket, objects ...object) memory {
	var out bytes.Buffer
	s := &saver{target: Stream{&out}, packer: must(newPacker())}
	s.next.Backup = "test"
	end := func(line any) {
		if line != nil {
			must(0, appendLine(&s.lines, line))
		}
		must(0, s.endPart(context.Background()))
	}
	for i, b := range buckets {
		if b.Properties == nil {
			buckets[i].Properties = client.Properties{}
		}
	}
	s.info.Catalogue = Catalogue{Format: format, Buckets: buckets}
	end(s.info.Catalogue)
	for _, o := range objects {
		s.next.Bucket, s.next.After = o.Bucket, []byte(o.Key)
		s.next.Total.Keys++
		for _, v := range o.Values {
			s.next.Total.Bytes += int64(len(v.Value))
		}
		end(o)
	}
	s.next.Bucket, s.next.After, s.next.Last = "", nil, true
	end(nil)
	return out.Bytes()
}

func jsonKey(bucket, key string, texts ...string) object {
	o := object{Bucket: bucket, Key: key}
	for _, text := range texts {
		o.Values = append(o.Values, value{Value: text, ContentType: "application/json"})
	}
	return o
}

func TestTooFewMembersCostOnlyTheNumberOfReplicas(t *testing.T) {
	c := testnode.Start(t)
	saved := written([]Bucket{{Name: "b", Properties: client.Properties{"n": 5, "ttl": "1h0m0s"}}}, jsonKey("b", "k", "1"))
	for _, dry := range []bool{true, false} {
		res, notes, err := restore(t, c, saved, RestoreOptions{DryRun: dry})
		if err != nil || res.Keys != 1 || Describe(res.Buckets[0].Set) != "ttl=1h0m0s" ||
			shortfalls(res) != "" || !strings.Contains(fmt.Sprint(notes), "the backup has n=5") {
			t.Errorf("dry=%t: %+v, %v", dry, res, err)
		}
	}
}

func TestValuesThatMergedPastALimitAreRestored(t *testing.T) {
	var elements, siblings, large []string
	for i := range 9000 {
		elements = append(elements, fmt.Sprintf(`"%060d"`, i))
	}
	for i := range 130 {
		siblings = append(siblings, fmt.Sprint(i))
	}
	for i := range 9 {
		large = append(large, strings.Repeat(fmt.Sprint(i), 1<<20))
	}
	set := "[" + strings.Join(elements, ",") + "]"
	saved := written(
		[]Bucket{
			{Name: "c", Properties: client.Properties{"type": "counter"}},
			{Name: "p"},
			{Name: "s", Properties: client.Properties{"type": "set"}},
		},
		jsonKey("c", "k", "9007199254740999"), jsonKey("p", "large", large...), jsonKey("p", "many", siblings...), jsonKey("s", "k", set))
	c := testnode.Start(t)
	if res := mustRestore(t, c, saved, RestoreOptions{}); res.Keys != 4 || res.Checked != 4 {
		t.Errorf("%+v", res.Counts)
	}
	// The value is a set again, which may shrink.
	must(c.Bucket("s").ChangeSet(t.Context(), "k", client.SetChange{Remove: []string{strings.Repeat("0", 60)}}, client.Write{}))
	_, err := c.Bucket("s").Put(t.Context(), "other", []byte(set), client.Write{})
	wantError(t, err, "413")
}

func TestASmallerLimitRefusesBeforeTheFirstWrite(t *testing.T) {
	c := testnode.Start(t)
	saved := written([]Bucket{{Name: "a", Properties: client.Properties{"ttl": "1h0m0s"}}, {Name: "b"}},
		jsonKey("a", "k", "1"), jsonKey("b", "k", strings.Repeat("1", 3<<20+1)))
	_, _, err := restore(t, c, saved, RestoreOptions{})
	if wantError(t, err, "start the nodes with --max-value 4MiB"); len(contents(t, c)) > 0 {
		t.Errorf("the cluster holds %.100q", contents(t, c))
	}
	mustRestore(t, c, saved, RestoreOptions{Buckets: []string{"a"}})
	mustRestore(t, testnode.Start(t, func(c *config.Config) { c.MaxValue = 4 * config.MiB }), saved, RestoreOptions{})
}

func TestKeepLeavesAKeyThatHoldsOneOfTheSiblings(t *testing.T) {
	c := testnode.Start(t)
	b := configure(t, c, "b", client.Properties{"conflict": "lww"})
	put(t, b, "k", "1", client.Write{ContentType: "application/json"})
	mustRestore(t, c, written([]Bucket{{Name: "b"}}, jsonKey("b", "k", "1", "2")), RestoreOptions{Existing: Keep, AcceptProperties: true})
	if got := must(must(b.Get(t.Context(), "k", client.Read{})).Value()); string(got) != "1" {
		t.Errorf("the key holds %s", got)
	}
}

func TestADryRunForeseesTheRestoreAndChangesNothing(t *testing.T) {
	old := jsonKey("used", "old", "1")
	old.Values[0].Expires = time.Now().Add(-time.Hour)
	saved := written([]Bucket{{Name: "new", Properties: client.Properties{"type": "counter"}}, {Name: "used"}},
		jsonKey("new", "k", "1"), jsonKey("used", "absent", "1"), jsonKey("used", "changed", "1"), jsonKey("used", "half", "1", "2"), old)
	for existing, want := range map[Existing]Counts{
		Keep:    {Totals: Totals{Keys: 3}, Kept: 1, Expired: 1},
		Replace: {Totals: Totals{Keys: 4}, Replaced: 2, Expired: 1},
	} {
		c := testnode.Start(t)
		put(t, c.Bucket("used"), "changed", "2", client.Write{ContentType: "application/json"})
		put(t, c.Bucket("used"), "half", "1", client.Write{ContentType: "application/json"})
		before := contents(t, c)
		dry := mustRestore(t, c, saved, RestoreOptions{Existing: existing, DryRun: true})
		if diff := cmp.Diff(before, contents(t, c)); diff != "" {
			t.Error(diff)
		}
		done := mustRestore(t, c, saved, RestoreOptions{Existing: existing})
		dry.Bytes, done.Bytes, done.Checked = 0, 0, 0
		if dry.Counts != want || done.Counts != want || Describe(dry.Buckets[0].Set) != "type=counter" {
			t.Errorf("%s: foreseen %+v, done %+v", existing, dry, done)
		}
	}
}

// The proxy answers as a cluster with a member down: it refuses to make a bucket strong. It also refuses the keys of another one.
func TestABucketThatFailsDoesNotStopTheOthers(t *testing.T) {
	c := testnode.Start(t, withStrongBuckets)
	node := httputil.NewSingleHostReverseProxy(must(url.Parse(c.Endpoints()[0])))
	var healed atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		refuse := func(status int, kind string) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"type":"urn:dunlin:problem:%s","status":%d,"detail":"start n3"}`, kind, status)
		}
		switch text := r.URL.Path + string(body); {
		case !healed.Load() && strings.Contains(text, `"strong"`):
			refuse(http.StatusConflict, "membership")
		case !healed.Load() && (strings.Contains(text, `"bucket":"b"`) || strings.HasPrefix(text, "/kv/b/")):
			refuse(http.StatusForbidden, "forbidden")
		default:
			r.Body = io.NopCloser(bytes.NewReader(body))
			node.ServeHTTP(w, r)
		}
	}))
	defer proxy.Close()
	saved := written([]Bucket{{Name: "a", Properties: client.Properties{"consistency": "strong"}}, {Name: "b"}, {Name: "c"}},
		jsonKey("a", "k", "1"), jsonKey("b", "k", "1"), jsonKey("c", "k", "1"))
	through := testnode.Connect(t, proxy.URL)
	res, _, err := restore(t, through, saved, RestoreOptions{AcceptProperties: true})
	if err != nil || res.Keys != 1 || res.Buckets[2].Keys != 1 || strings.Count(shortfalls(res), "start n3") != 2 {
		t.Errorf("%+v, %v", res, err)
	}
	healed.Store(true)
	if res := mustRestore(t, through, saved, RestoreOptions{Existing: Keep}); res.Keys != 2 || res.Kept != 1 {
		t.Errorf("%+v", res)
	}
	must(c.Bucket("a").Get(t.Context(), "k", client.Read{Strong: true}))
}

func TestARestoreSaysWhatTheBackupLacks(t *testing.T) {
	c, opt := filled(t), saveOptions()
	opt.Buckets, opt.Prefix = []string{"people"}, "user/1"
	var saved bytes.Buffer
	must(Save(t.Context(), c, Stream{&saved}, opt))
	_, notes, err := restore(t, c, memory(saved.Bytes()), RestoreOptions{Into: "copy"})
	if text := strings.Join(notes, "\n"); err != nil || !strings.Contains(text, "partial") || !strings.Contains(text, `"user/1"`) {
		t.Errorf("%q, %v", notes, err)
	}
	_, notes, err = restore(t, c, memory(saved.Bytes()), RestoreOptions{Into: "other", Prefix: "usr/"})
	if err != nil || !strings.Contains(fmt.Sprint(notes), `no key in the backup starts with "usr/"`) {
		t.Errorf("%q, %v", notes, err)
	}
}

// One replica alone holds a key, as after a write with w=1. Only a listing that hears all replicas shows it.
func TestABucketIsNotEmptyIfOneReplicaHoldsAKey(t *testing.T) {
	c := testnode.Start(t)
	put(t, configure(t, c, "b", client.Properties{"r": 1}), "early", "v", client.Write{})
	node := httputil.NewSingleHostReverseProxy(must(url.Parse(c.Endpoints()[0])))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/kv/b" && r.URL.Query().Get("r") != "all" {
			fmt.Fprint(w, `{"keys":[]}`)
			return
		}
		node.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	lagging := testnode.Connect(t, proxy.URL)
	saved := written([]Bucket{{Name: "b", Properties: client.Properties{"ttl": "1h0m0s"}}}, jsonKey("b", "k", "1"))
	_, _, err := restore(t, lagging, saved, RestoreOptions{})
	wantError(t, err, "holds keys already")
	if res := mustRestore(t, lagging, saved, RestoreOptions{Existing: Keep, AcceptProperties: true}); len(res.Buckets[0].Set) > 0 {
		t.Errorf("the bucket was given %v", res.Buckets[0].Set)
	}
}

func TestStrictQuorumsAreRestored(t *testing.T) {
	from, to := testnode.Start(t), testnode.Start(t)
	put(t, configure(t, from, "orders", client.Properties{"sloppy": false}), "k", "v", client.Write{})
	put(t, configure(t, from, "carts", client.Properties{"sloppy": true}), "k", "v", client.Write{})
	saved := save(t, from)
	mustRestore(t, to, saved, RestoreOptions{})
	for bucket, want := range map[string]any{"orders": false, "carts": nil} {
		if got := must(to.Bucket(bucket).Properties(t.Context())); got["sloppy"] != want {
			t.Errorf("%s has %v", bucket, got)
		}
	}
	res, _, err := restore(t, to, saved, RestoreOptions{Buckets: []string{"orders"}, Into: "carts", Existing: Replace})
	if err != nil || !strings.Contains(shortfalls(res), "dunlin bucket set carts sloppy=false") {
		t.Errorf("into a sloppy bucket with keys: %v, %s", err, shortfalls(res))
	}
	mustRestore(t, to, saved, RestoreOptions{Buckets: []string{"carts"}, Into: "orders", Existing: Replace})
	if got := must(to.Bucket("orders").Properties(t.Context())); got["sloppy"] != false {
		t.Errorf("a backup without the property has reset it: %v", got)
	}
}
