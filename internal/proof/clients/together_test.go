package clients

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
)

var oddKeys = []string{
	".", "..", "...", "a/../b", "a/./b", "/", "//a//", "a%2Fb", "%", "%2e", "a b+c", " a ", "?a=b&c#d", `\`, `"'<>`,
	";,:@=", "a\r\nb\t", "\x00",
	"grüß", "e\u0301", "🐦", "\ufeffmark", "\u2028", "\xff\xfe", "\xed\xa0\x80", "__proto__", "null", strings.Repeat("\x80", 1024),
}

func oddValues() []value {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write([]byte("packed")) // into memory
	_ = w.Close()
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	const binary, text = "application/octet-stream", "text/plain; charset=utf-8"
	return []value{
		{Type: binary},
		{Value: every, Type: binary},
		{Value: bytes.Repeat(every, 4096), Type: binary}, // as large as a value may be
		{Value: every[:32], Type: binary},
		{Value: []byte("\ufeffgrüß 🐦\r\n\u2028"), Type: text},
		{Value: []byte("gr\xfc\xdf"), Type: "text/plain; charset=iso-8859-1"},
		{Value: []byte("<html>a page</html>"), Type: "text/html"},
		{Value: []byte(`{"status":404, "values" : [1.0]}`), Type: "application/problem+json"},
		{Value: packed.Bytes(), Type: text, Encoding: "gzip"},
		{Value: []byte("brief"), Type: text, Expires: true},
	}
}

const (
	largestCount = 1<<53 - 1
	document     = `{"big":9223372036854775807,"low":-123456789012345678901234567890,"odd":9007199254740993,"half":0.5,"yes":true,` +
		`"list":[1,"9007199254740993",{}],"text":"\"🐦\\ 12345678901234567890","__proto__":{"a":1}}`
)

// Each client writes, and all read what it has written.
func TestClientsUnderstandEachOther(t *testing.T) {
	require(t)
	c := newCluster(t, 1)
	var users []*user
	for _, d := range c.drivers {
		users = append(users, d.open(t, c.urls...))
	}
	for name, test := range map[string]func(c *cluster, writer *user, readers []*user){
		"keys": sharedKeys, "values": sharedValues, "numbers": sharedNumbers, "siblings": sharedSiblings, "strong": sharedStrongKeys,
		"feed": sharedFeed,
	} {
		for i, d := range c.drivers {
			t.Run(name+"/"+d.name, func(t *testing.T) {
				var readers []*user
				for _, u := range users {
					readers = append(readers, &user{t: t, driver: u.driver, name: u.name})
				}
				test(c, readers[i], readers)
			})
		}
	}
}

func (u *user) same(what string, got, want any) {
	u.t.Helper()
	if got, want := fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", want); got != want {
		u.t.Errorf("%s reads %s as\n%.2000s, want\n%.2000s", u.driver.name, what, got, want)
	}
}

func sharedKeys(_ *cluster, w *user, readers []*user) {
	bucket := "keys-" + w.driver.name
	var gets, deletes []order
	for i, key := range oddKeys {
		w.must(put(bucket, []byte(key), "first"))
		w.must(order{Op: "batch", Ops: []order{put(bucket, []byte(key), "second")}})
		w.must(put(bucket, []byte(key), fmt.Sprint(i)))
		gets, deletes = append(gets, get(bucket, []byte(key))), append(deletes, order{Op: "delete", Bucket: bucket, Key: []byte(key)})
	}
	sorted := slices.Sorted(slices.Values(oddKeys))
	for _, r := range readers {
		results := r.must(order{Op: "batch", Ops: gets}).Results
		for i, key := range oddKeys {
			r.expect(bucket, []byte(key), fmt.Sprint(i))
			r.same(fmt.Sprintf("%q in a batch", key), results[i].text(), fmt.Sprint(i))
		}
		r.same("the keys", texts(r.must(order{Op: "keys", Bucket: bucket, Page: 1}).Keys), sorted) // each key is a bound once
		reversed := texts(r.must(order{Op: "keys", Bucket: bucket, Page: 5, Reverse: true}).Keys)
		slices.Reverse(reversed)
		r.same("the reversed keys", reversed, sorted)
		r.same("a prefix", texts(r.must(order{Op: "keys", Bucket: bucket, Prefix: "a b+"}).Keys), []string{"a b+c"})
	}
	for _, o := range deletes {
		w.must(o)
	}
	for _, r := range readers {
		r.same("the keys after the deletes", texts(r.must(order{Op: "keys", Bucket: bucket}).Keys), []string(nil))
		r.expect(bucket, []byte(".."), "absent")
	}
}

func digests(values ...value) (out []string) {
	for _, v := range values {
		out = append(out, fmt.Sprintf("%.40q, CRC %x, type %q, encoding %q, expires %t",
			v.Value, crc32.ChecksumIEEE(v.Value), v.Type, v.Encoding, v.Expires))
	}
	return out
}

func sharedValues(_ *cluster, w *user, readers []*user) {
	for i, v := range oddValues() {
		key := []byte(fmt.Sprint(w.driver.name, i))
		o := order{Op: "put", Bucket: "plain", Key: key, Value: v.Value, Type: v.Type, Encoding: v.Encoding}
		if v.Expires {
			o.TTLMS = int(time.Hour.Milliseconds())
		}
		w.must(o)
		for _, r := range readers {
			batch := r.must(order{Op: "batch", Ops: []order{get("plain", key)}})
			r.same(string(key), digests(r.must(get("plain", key)).Values...), digests(v))
			r.same(string(key)+" in a batch", digests(batch.Results[0].Values...), digests(v))
		}
	}
}

func sharedNumbers(_ *cluster, w *user, readers []*user) {
	key := []byte(w.driver.name)
	w.must(order{Op: "put_json", Bucket: "plain", Key: key, JSON: document})
	w.must(order{Op: "patch", Bucket: "document", Key: key, JSON: document})
	w.must(order{Op: "change_set", Bucket: "set", Key: key, Add: []string{"🐦", `"`, "gone"}})
	w.must(order{Op: "change_set", Bucket: "set", Key: key, Remove: []string{"gone"}})
	w.same("its count", w.must(add("counter", key, -largestCount)).Count, int64(-largestCount))
	w.fails("other", add("counter", key, -1))
	parsed := func(text string) (v any) {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		must(w.t, decoder.Decode(&v))
		return v
	}
	for _, r := range readers {
		for bucket, want := range map[string]string{
			"plain": document, "document": document, "set": `["\"","🐦"]`, "counter": fmt.Sprint(-largestCount), "empty": "null",
		} {
			r.same(bucket, parsed(r.must(order{Op: "get_json", Bucket: bucket, Key: key}).JSON), parsed(want))
		}
	}
}

// A context that one client has read replaces, in another, exactly what the first has seen.
func sharedSiblings(c *cluster, w *user, readers []*user) {
	for _, r := range readers {
		key := []byte(w.driver.name + "-" + r.driver.name)
		sibling := func(text string) {
			_, err := c.witness.Bucket("plain").Put(w.t.Context(), string(key), []byte(text), client.Write{})
			must(w.t, err)
		}
		sibling("a")
		sibling("b")
		seen := r.must(get("plain", key))
		r.same("the number of siblings", len(seen.Values), 2)
		sibling("c")
		w.must(order{Op: "put", Bucket: "plain", Key: key, Value: []byte("d"), Context: seen.Context})
		w.must(order{Op: "update", Bucket: "plain", Key: key, Value: []byte("e")})
		r.expect("plain", key, "c\nd\ne")
	}
}

// ETags and locks hold across clients.
func sharedStrongKeys(_ *cluster, w *user, readers []*user) {
	for _, r := range readers {
		key := []byte(w.driver.name + "-" + r.driver.name)
		first := w.must(order{Op: "put", Bucket: "strong", Key: key, Value: []byte("1"), IfAbsent: true}).ETag
		r.must(order{Op: "put", Bucket: "strong", Key: key, Value: []byte("2"), IfMatch: first})
		w.fails("precondition", order{Op: "delete", Bucket: "strong", Key: key, IfMatch: first})
		w.must(order{Op: "delete", Bucket: "strong", Key: key, IfMatch: r.must(get("strong", key)).ETag})

		holder := w.follow(lock(key, 5*time.Minute))
		fence := holder.event(patience).Fence
		waiter := r.follow(lock(key, 5*time.Minute))
		waiter.quiet(100 * time.Millisecond)
		holder.cancel()
		if next := waiter.event(patience).Fence; next <= fence {
			w.t.Errorf("%s has the fence %d after %d", r.driver.name, next, fence)
		}
	}
}

// A cursor of one client goes on in another.
func sharedFeed(_ *cluster, w *user, readers []*user) {
	cursor := w.follow(order{Op: "changes", Bucket: "feed", Cursor: client.CursorNow}).event(patience).Cursor
	key := []byte("\xff" + w.driver.name)
	w.must(put("feed", key, "\x00\xfe"))
	for _, r := range readers {
		r.follow(order{Op: "changes", Bucket: "feed", Cursor: cursor}).awaitState(key, "\x00\xfe", patience)
	}
}
