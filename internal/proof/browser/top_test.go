package browser

import (
	"net/url"
	"strings"
	"testing"
)

func TestTop(t *testing.T) {
	urls := startLab(t)
	lab, n1 := urls[0], urls[1]
	b := newTab(t, n1)
	b.open("top", "Top")
	b.await("#top-keys", "None in the last minute.")

	for i := range 30 {
		call(t, "PUT", urls[1+i%3]+"/kv/photos/hot?replace=true", strings.Repeat("v", 32<<10))
	}
	for _, key := range []string{markup, "\x1b[2J\xff", strings.Repeat("long", 256)} {
		call(t, "PUT", n1+"/kv/odd/"+url.PathEscape(key), "odd value")
	}
	b.await("#top-state", "33 requests on n1, n2 and n3; 0 refused.")
	if got := b.text("#top-keys tr:first-child td"); got != "photos/hot|97 %||90|30|960.0 KiB|0 B|0" {
		t.Errorf("the heaviest key: %s", got)
	}
	b.await("#top-keys", markup)
	b.await("#top-keys .escaped", "%1B%5B2J%FF")
	b.await("#top-clients", "127.0.0.1")

	call(t, "POST", lab+"/lab/delay?from=n1&to=n3&rtt=1200ms", "")
	_, _ = try("PUT", n1+"/kv/far/"+url.PathEscape(markup)+"?w=all", "v") // it is slow whether it succeeds or not
	call(t, "POST", lab+"/lab/nodes/n3/kill", "")
	b.await("#top-slow", "PUT /kv/far/"+markup)
	b.await("#top-state", "n3 is missing: it is down.")
	if got := b.eval("document.querySelectorAll('main img, main script').length + document.title"); got != "0Top · Dunlin" {
		t.Errorf("elements from the keys, and the title: %s", got)
	}
	if got := b.eval("document.querySelector('#top-keys a:has(.escaped)').hash"); got != "#/key?bucket=odd&key=%1B%5B2J%FF" {
		t.Errorf("the link to a key that is no text: %s", got)
	}
	b.look("top")

	b.eval("document.getElementById('node').value = 'n2'")
	b.press("#show")
	b.await("#top-state", " on n2;")
}
