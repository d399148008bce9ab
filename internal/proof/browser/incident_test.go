package browser

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// behindLogin is a proxy with a login of its own. /login sets its cookie, and that of a session. While ended is true, the proxy sends
// its login page in place of each answer.
func behindLogin(t *testing.T, node string, ended *atomic.Bool) string {
	target, err := url.Parse(node)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, missing := r.Cookie("sso"); {
		case r.URL.Path == "/login":
			http.SetCookie(w, &http.Cookie{Name: "sso", Value: "1", HttpOnly: true})
			http.SetCookie(w, &http.Cookie{Name: "dunlin", Value: "1"})
			http.Redirect(w, r, "/console/", http.StatusFound)
		case missing != nil || ended.Load():
			_, _ = w.Write([]byte("<h1>Log in</h1>"))
		default:
			if strings.HasPrefix(r.URL.Path, "/kv/") && r.URL.Query().Get("session") != "false" {
				t.Errorf("%s joins the browser's session", r.URL)
			}
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// An operator follows an incident through a proxy with a login.
func TestAnIncident(t *testing.T) {
	urls := startLab(t)
	lab, n1 := urls[0], urls[1]
	call(t, "PUT", n1+"/kv/carts/ann", "tea")
	var ended atomic.Bool
	b := newTab(t, behindLogin(t, n1, &ended), http.StatusBadGateway, http.StatusConflict) // 409: a node may not stop
	b.do(chromedp.Navigate(b.base + "/login"))
	b.await("#verdict.good", "All 3 members answer. All data is replicated.")
	b.await(".tile:last-child", "Last good backupnone")
	call(t, "POST", n1+"/cluster/backup?age=3h5m", "")
	call(t, "POST", n1+"/cluster/repair?node=n2&partition=0", "")
	b.await(".tile:last-child", "3\u00a0h ago")
	b.await(".events", "n2 ended its repair")
	b.open("key?bucket=carts&key=ann", "Key")
	b.await(".page", "tea")

	b.open("", "Nodes")
	b.press(".members tr:nth-child(3) a")
	b.await(".page[data-ready=Node] #facts", strings.TrimPrefix(urls[3], "http://"))
	b.await("#facts", "Version")
	b.await(".charts", "Free disk")
	b.await("#may-stop", "Yes: all other members")
	b.look("node")
	call(t, "POST", lab+"/lab/nodes/n3/kill", "")
	b.await(".title .bad", "silent")
	b.await("#may-stop", "Yes: n3 is down")
	b.await(".events", "n3 stopped answering.seen by n1")
	b.await(".charts", "Free disk")
	b.open("", "Nodes")
	b.await(".events", "n3 stopped answering.seen by n1 and n2")

	call(t, "POST", lab+"/lab/nodes/n1/kill", "")
	b.await("#verdict.bad", "n1 has not answered this page since ")
	b.await(".members tbody", "n1silent since ")
	green, link := b.text(".members .good"), b.eval("document.querySelector('#verdict a').href")
	if green != "" || link != urls[2]+"/console/#/" {
		t.Errorf("green badges: %q; the first link leads to %s", green, link)
	}
	b.look("nodes-cut-off")
	b.open("staleness", "Staleness")
	b.await(".page .bad", "502")
	call(t, "POST", lab+"/lab/reset", "")
	b.await(".matrix", "never stale")

	ended.Store(true)
	b.await("#verdict.bad", "A proxy does not let this page through.")
	ended.Store(false)
	b.await("#verdict", "All 3 members answer.")
}

// The sentence on top is green only if all is known to be well. The node's program has no events, and the page does without them.
func TestGreenMeansAllIsWell(t *testing.T) {
	var state atomic.Pointer[object]
	mux := http.NewServeMux()
	mux.Handle("/console/", http.StripPrefix("/console/", http.FileServer(http.Dir("../../../api/console/site"))))
	mux.Handle("/cluster/events", http.NotFoundHandler())
	mux.HandleFunc("/cluster/", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(state.Load()) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	b := newTab(t, server.URL, http.StatusNotFound)
	for i, c := range []struct {
		lacking    any
		errors     int
		state      string
		tone, want string
	}{
		{0, 0, "member", "good", "All data is replicated."},
		{1024, 0, "member", "warn", "1,024 partitions are under-replicated."},
		{nil, 0, "member", "plain", "Not all of them report on replication."},
		{0, 2, "member", "warn", "Some requests failed on n1"},
		{0, 0, "joining", "plain", "n1 is joining."},
	} {
		vitals := object{"requests": 9, "errors": c.errors, "disk_free": 1 << 36, "hints": 0}
		state.Store(&object{
			"members":     []object{{"id": "1", "name": "n1", "zone": "", "state": c.state, "alive": true, "partitions": 1, "vitals": vitals}},
			"replication": object{"underreplicated_partitions": c.lacking, "partitions": 1024},
		})
		if i == 0 {
			b.open("", "Nodes")
		}
		b.eval("void import('./cluster.js').then((m) => m.poll())")
		b.await("#verdict."+c.tone, c.want)
	}
	b.await(".events", "The list lacks the events of n1.")
}
