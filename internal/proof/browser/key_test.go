package browser

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// The subtests share a cluster and a browser. The last one stops nodes.
func TestKeysAndFolders(t *testing.T) {
	urls := startLab(t)
	lab, n1 := urls[0], urls[1]
	for bucket, properties := range map[string]string{
		"locks": `{"consistency":"strong"}`, "cache": `{"conflict":"lww","ttl":"24h","w":"all"}`, "profiles": `{"type":"document"}`,
		"shop": `{"changes":"2h"}`, "views": `{"type":"counter"}`, "tags": `{"type":"set"}`,
	} {
		poll.Eventually(t, patience, "the bucket has its properties", func() error {
			if _, err := try("PUT", n1+"/buckets/"+bucket, properties); err != nil {
				return err
			}
			for _, node := range urls[1:] {
				if _, err := try("GET", node+"/kv/"+bucket, ""); err != nil {
					return err
				}
			}
			return nil
		})
	}
	b := newTab(t, n1, 404, 409, 410, 412, 503, 504)
	for _, c := range []struct {
		name string
		test func(*tab)
	}{
		{"an edit keeps the rest", editKeepsTheRest},
		{"a file replaces a value", fileReplacesValue},
		{"the page asks or refuses", asksOrRefuses},
		{"a value changes meanwhile", changesMeanwhile},
		{"siblings", keepOneSibling},
		{"folders", browseFolders},
		{"names that are not text", openOddNames},
		{"feed", followFeed},
		{"outage", func(b *tab) { followOutage(b, lab) }},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(&tab{t, b.ctx, n1}) })
	}
}

// stored is a value with all that a write could change by mistake.
type stored struct {
	Value, Encoding, Expires string
	Type                     string `json:"content_type"`
	Coding                   string `json:"content_encoding"`
}

// stored reads the only value of bucket/key.
func (b *tab) stored(name string) stored {
	b.t.Helper()
	var object struct{ Values []stored }
	text := call(b.t, "GET", b.base+"/kv/"+name, "", "Accept", "application/vnd.dunlin.object+json")
	if err := json.Unmarshal([]byte(text), &object); err != nil || len(object.Values) != 1 {
		b.t.Fatalf("%s: %.300s, %v", name, text, err)
	}
	return object.Values[0]
}

func (b *tab) wantStored(name string, want stored) {
	b.t.Helper()
	if got := b.stored(name); got != want {
		b.t.Errorf("%s holds %.200q, want %.200q", name, got, want)
	}
}

// openKey opens bucket/key, and gives each question of the page this answer.
func (b *tab) openKey(name string, agree bool) {
	b.t.Helper()
	bucket, key, _ := strings.Cut(name, "/")
	b.open("key?bucket="+bucket+"&key="+key, "Key")
	b.await(".value", "")
	b.answer(agree)
}

func (b *tab) answer(agree bool) {
	b.t.Helper()
	b.eval("(window.asked = '', window.confirm = (text) => { window.asked += text; return %t; })", agree)
}

func (b *tab) awaitQuestion(want string) {
	b.t.Helper()
	poll.Eventually(b.t, patience, "the page asks", func() error {
		if got := b.eval("window.asked"); !strings.Contains(got, want) || (want == "") != (got == "") {
			return fmt.Errorf("the page has asked %q, want %q", got, want)
		}
		return nil
	})
}

func (b *tab) chooseFile(content string) {
	b.t.Helper()
	b.eval(`((input, chosen) => {
		chosen.items.add(new File([Uint8Array.from(atob(%q), (c) => c.charCodeAt(0))], 'new.png', {type: 'image/png'}));
		input.files = chosen.files;
		input.dispatchEvent(new Event('change'));
	})(document.getElementById('file'), new DataTransfer())`, base64.StdEncoding.EncodeToString([]byte(content)))
}

func editKeepsTheRest(b *tab) {
	for _, c := range []struct{ name, ttl, contentType, before, typed, after, question string }{
		{"files/prices.csv", "1h", "text/csv", "\ufeffa,1\r\nb,2\r\n", "a,1\nb,3\n", "\ufeffa,1\r\nb,3\r\n", ""},
		{"cache/short", "1h", "application/json", `{"a":1}`, `{"a":2}`, `{"a":2}`, ""},
		{"profiles/ann", "1h", "application/json", `{"id":1}`, `{"id":12345678901234567890}`, `{"id":12345678901234567890}`, ""},
		{"views/home", "1h", "application/json", "5", "7", "7", ""},
		{"tags/shoe", "none", "application/json", `["a","b"]`, `["b","c"]`, `["b","c"]`, ""},
		{"locks/printer", "1h", "text/plain", "worker-7", "worker-8", "worker-8", "its holder loses it"},
		{"cache/lasting", "none", "text/x-note", "\nfirst", "\nsecond", "\nsecond", ""},
	} {
		call(b.t, "PUT", b.base+"/kv/"+c.name+"?ttl="+c.ttl, c.before, "Content-Type", c.contentType)
		want := b.stored(c.name)
		b.openKey(c.name, true)
		b.press("#write")
		b.await("#outcome", "you have changed nothing")
		b.fill("#text", c.typed)
		b.press("#write")
		b.await("#outcome", "Written")
		b.awaitQuestion(c.question)
		want.Value = c.after
		b.wantStored(c.name, want)
	}
	if line := b.text("#outcome .command pre"); !strings.Contains(line, "PUT") || strings.Contains(line, "w=") {
		b.t.Errorf("the write does not leave W to the bucket: %s", line)
	}
	b.fill("#ttl", "1h")
	b.press("#write")
	b.await(".value", "expires")
	if got := b.stored("cache/lasting"); got.Value != "\nsecond" || got.Type != "text/x-note" {
		b.t.Errorf("after a new lifetime: %q", got)
	}
}

func fileReplacesValue(b *tab) {
	const packed = "\x1f\x8b\x08\xff"
	for i, c := range []struct{ content, coding, why string }{
		{strings.Repeat("x", 65<<10), "", "larger than 64 KiB"},
		{"a\r\nb\n", "", "line ends"},
		{"\xff\x00\xfe", "", "not UTF-8"},
		{"\x1f\x8b\x08\xfe", "gzip", "packed with gzip"},
	} {
		name, headers := fmt.Sprint("files/odd-", i), []string{"Content-Type", "application/x-odd"}
		if c.coding != "" {
			headers = append(headers, "Content-Encoding", c.coding)
		}
		call(b.t, "PUT", b.base+"/kv/"+name+"?ttl=1h", c.content, headers...)
		want := b.stored(name)
		b.openKey(name, true)
		b.await("#hint", c.why)
		b.press("#write")
		b.await("#outcome", "you have changed nothing")
		b.eval(`(URL.createObjectURL = (blob) => {
			blob.arrayBuffer().then((b) => { document.getElementById('outcome').textContent = btoa(String.fromCharCode(...new Uint8Array(b))); });
			return location.hash;
		}, HTMLAnchorElement.prototype.click = () => {})`)
		b.press(".download")
		b.await("#outcome", base64.StdEncoding.EncodeToString([]byte(c.content)))
		if c.coding != "" {
			b.chooseFile("not packed")
			b.await("#outcome", "Choose a file that is packed")
		}
		b.wantStored(name, want)
		b.chooseFile(packed)
		b.await("#outcome", "Written")
		b.awaitQuestion("Replace the value with new.png")
		want.Value, want.Encoding = base64.StdEncoding.EncodeToString([]byte(packed)), "base64"
		b.wantStored(name, want)
	}
	b.look("key-binary")
}

func asksOrRefuses(b *tab) {
	for _, c := range []struct{ name, contentType, typed, refusal, question string }{
		{"files/a.json", "application/json", `{"a":`, "not valid JSON", ""},
		{"files/latin", "text/plain; charset=iso-8859-1", `{"é":1}`, "the charset is iso-8859-1", ""},
		{"files/b.json", "text/plain", `{"a":`, "", "not valid JSON"},
		{"files/empty", "text/plain", "", "", "The new value is empty"},
	} {
		call(b.t, "PUT", b.base+"/kv/"+c.name, `{"a":1}`, "Content-Type", c.contentType)
		want := b.stored(c.name)
		b.openKey(c.name, false)
		b.fill("#text", c.typed)
		b.press("#write")
		b.await("#outcome", c.refusal)
		b.awaitQuestion(c.question)
		b.press("#delete")
		b.awaitQuestion("Delete this key?")
		b.wantStored(c.name, want)
	}
	b.answer(true)
	b.eval("((real) => { fetch = (url, o) => o.method ? (fetch = real, new Response('<p>Log in')) : real(url, o); })(fetch)") // as a proxy
	b.press("#delete")
	b.await("#outcome", "was not confirmed")
	b.press("#delete")
	b.await("#outcome", "Deleted")
	b.await("#values", "The key has no value.")
	b.fill("#text", "again")
	b.press("#write")
	b.await(".value pre", "again")
}

func changesMeanwhile(b *tab) {
	for _, c := range []struct{ name, query string }{{"cache/race", "ttl=none"}, {"cache/expiring", "ttl=1h"}, {"locks/race", "ttl=none"}} {
		url := b.base + "/kv/" + c.name + "?" + c.query
		call(b.t, "PUT", url, "first")
		b.openKey(c.name, false)
		b.fill("#text", "mine")
		// The request blocks the page, so the click comes before the page can learn of the other write.
		b.eval("((x) => { x.open('PUT', %q, false); x.send('theirs'); document.getElementById('write').click(); })(new XMLHttpRequest())", url)
		b.await("#outcome", "Nothing was written, because the key had changed.")
		b.await(".value pre", "theirs")
		b.press("#write")
		b.awaitQuestion("has changed since you began to edit")
		if got := b.stored(c.name).Value; got != "theirs" {
			b.t.Errorf("%s holds %q", c.name, got)
		}
		b.answer(true)
		b.press("#write")
		b.await(".value pre", "mine")
	}
	call(b.t, "PUT", b.base+"/kv/locks/race?ttl=1h", "held")
	b.await(".value pre", "held")
	b.fill("#text", "mine")
	call(b.t, "PUT", b.base+"/kv/locks/race?ttl=2s", "brief")
	b.await("#values", "The key has no value.")
	b.press("#write")
	b.await("#outcome", "Give a lifetime, or none.")
}

func keepOneSibling(b *tab) {
	call(b.t, "PUT", b.base+"/kv/carts/bob?w=all&ttl=1h", `["tea"]`, "Content-Type", "application/json")
	want := b.stored("carts/bob")
	call(b.t, "PUT", b.base+"/kv/carts/bob?w=all", `["coffee"]`, "Content-Type", "application/json")
	b.openKey("carts/bob", false)
	if draft := b.eval("document.getElementById('text').value"); !json.Valid([]byte(draft)) {
		b.t.Errorf("the merge begins with %q", draft)
	}
	b.look("key-siblings")
	b.press("#write")
	b.awaitQuestion("Replace all 2 siblings")
	b.answer(true)
	b.eval("[...document.querySelectorAll('.value')].find((e) => e.textContent.includes('tea')).querySelector('.keep').click()")
	b.awaitQuestion("delete 1 other sibling?")
	b.await("#outcome", "Written")
	b.wantStored("carts/bob", want)
}

func followOutage(b *tab, lab string) {
	call(b.t, "PUT", b.base+"/kv/files/last?w=all&pw=3", "the last copy")
	b.openKey("files/last", false)
	b.await("#replicas", "All replicas agree.")
	call(b.t, "POST", lab+"/lab/nodes/n3/freeze", "")
	b.await("#replicas", "n3 does not answer. The other 2 replicas agree.")
	call(b.t, "POST", lab+"/lab/nodes/n2/kill", "")
	b.await("#replicas", "Only n1 is left.")
	b.openKey("files/last", false)
	b.await("#values", "may be out of date")
	b.await(".value pre", "the last copy")
	b.look("key-no-quorum")
	b.open("key?bucket=locks&key=printer", "Key")
	b.await("#values .bad", "50")
	b.look("key-strong-no-quorum")
	call(b.t, "POST", lab+"/lab/reset", "")
	b.await(".value pre", "worker-8")
}
