package browser

import (
	_ "embed"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

//go:embed testdata/follower.html
var follower string

// A page of another origin follows a bucket through n1, while nodes die and return.
func TestEventSourceFollowsABucket(t *testing.T) {
	origin, base := site(t, page(follower)), freeBase(t)
	at := func(node int, path string) string { return fmt.Sprint("http://127.0.0.1:", base+node, path) }
	run(t, nil, "dev", "--lab", "--dir", t.TempDir(), "--port-base", fmt.Sprint(base), "--wait", "2m", "--trusted-origins", origin)
	allReady := func() {
		for node := range 4 {
			awaitReady(t, at(node, ""))
		}
	}
	allReady()
	call(t, "PUT", at(1, "/buckets/shop"), `{"changes":"2h"}`)
	call(t, "PUT", at(1, "/kv/shop/old"), "0")
	ctx, stop := chromedp.NewContext(newBrowser(t)) // not newTab, which forbids other origins
	t.Cleanup(stop)
	b := &tab{t, ctx, origin}
	b.do(chromedp.Navigate(origin + "/?feed=" + url.QueryEscape(at(1, "/changes/shop"))))
	b.await("#copy", "[old=0]")
	call(t, "PUT", at(2, "/kv/shop/a"), "1")
	b.await("#copy", "[a=1 old=0]")

	// Only a stream that goes on from Last-Event-ID tells of the delete.
	call(t, "POST", at(0, "/lab/nodes/n1/kill"), "")
	call(t, "DELETE", at(2, "/kv/shop/old"), "")
	call(t, "POST", at(0, "/lab/nodes/n1/start"), "")
	b.await("#copy", "[a=1]")

	for _, node := range []string{"n2", "n3"} {
		call(t, "POST", at(0, "/lab/nodes/"+node+"/kill"), "")
	}
	b.await("#log", "503")
	for _, node := range []string{"n2", "n3"} {
		call(t, "POST", at(0, "/lab/nodes/"+node+"/start"), "")
	}
	allReady()
	call(t, "PUT", at(2, "/kv/shop/b"), "2")
	b.await("#copy", "[a=1 b=2]")
	if log := b.text("#log"); strings.Contains(log, "reset") {
		t.Errorf("the cursor has not outlasted the faults: %s", log)
	}

	call(t, "PUT", at(1, "/buckets/shop"), `{"conflict":"lww"}`)
	b.await("#log", "reset")
	b.await("#copy", "[a=1 b=2]")
	call(t, "PUT", at(1, "/buckets/shop"), `{"changes":null}`)
	b.await("#log", "409 closed")
}

// followerHarness shows what a script logs and which streams have closed for good. Its timers run only when the test calls expire.
const followerHarness = `<p id="log"></p><script>
const show = console.log = (text) => { document.querySelector('#log').textContent += '[' + text + ']'; };
const timers = [];
setTimeout = (f) => timers.push(f);
clearTimeout = (id) => { delete timers[id - 1]; };
const expire = () => timers.forEach((f, i) => { delete timers[i]; f(); });
EventSource = class extends EventSource {
  constructor(url) {
    super(url);
    this.addEventListener('error', () => this.readyState === this.CLOSED && show('closed'));
  }
};
</script>`

// The script of docs/changes.md goes on from its cursor after a proxy's 502, and after a stream has fallen silent.
func TestTheManualsEventSourceReopens(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/changes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(manual), "```js\n")
	script, _, _ = strings.Cut(script, "```")
	var requests, left atomic.Int32
	proxy := http.NewServeMux()
	proxy.Handle("/", page("<!doctype html>"+followerHarness+"<script>"+script+"</script>"))
	proxy.HandleFunc("/changes/shop", func(w http.ResponseWriter, r *http.Request) {
		n := requests.Add(1)
		if n == 2 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "retry: 1\nid: c%d\ndata: {\"changes\":[\"after %s\"],\"cursor\":\"c%[1]d\"}\n\n", n, r.FormValue("cursor"))
		if n > 1 {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			left.Add(1)
		}
	})
	origin := site(t, proxy)
	b := newTab(t, origin, http.StatusBadGateway)
	b.do(chromedp.Navigate(origin))
	b.await("#log", "[after ][closed]")
	b.eval("expire()")
	b.await("#log", "[after c1]")
	b.eval("expire()")
	b.await("#log", "[after c3]")
	poll.Eventually(t, patience, "the silent stream is closed", func() error {
		if n, closed := requests.Load(), left.Load(); closed != 1 || n != 4 {
			return fmt.Errorf("%d requests, %d closed streams; want 4 and 1", n, closed)
		}
		return nil
	})
}
