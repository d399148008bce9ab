package browser

import (
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

//go:embed testdata/application.html
var application string

// site serves h at an origin of its own, and returns that.
func site(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func page(html string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, html) }
}

// A page of another origin uses a node that requires tokens, directly and behind a proxy with a path prefix.
func TestPagesOfOtherOrigins(t *testing.T) {
	trusted, other := site(t, page(application)), site(t, page(application))

	base := freeBase(t)
	at := func(offset int) string { return fmt.Sprint("127.0.0.1:", base+offset) }
	node, env := "http://"+at(1), []string{"DUNLIN_SECRET=a secret of this test alone"}
	run(t, env, "serve", "--name", "n1", "--data", t.TempDir(), "--http", at(1), "--rpc", at(101), "--gossip", at(201), "--access", "required",
		"--trusted-origins", "https://example.com, "+strings.ToUpper(trusted)+"/")
	awaitReady(t, node)
	addUser := exec.Command(program, "user", "add", "--url", node, "ada", "--admin")
	addUser.Env = env
	out, err := addUser.Output()
	if err != nil {
		t.Fatal(err)
	}
	token := strings.TrimSpace(string(out))
	proxy := site(t, http.StripPrefix("/store", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: at(1)})
		r.Out.Header.Set("X-Forwarded-Prefix", "/store")
	}}))

	ctx, stop := chromedp.NewContext(newBrowser(t)) // not newTab, which forbids other origins
	t.Cleanup(stop)
	visit := func(site, store, bucket string) string {
		b := &tab{t, ctx, site}
		b.do(chromedp.Navigate(site + "/?" + url.Values{"store": {store}, "bucket": {bucket}, "token": {token}}.Encode()))
		b.await("#log", "end")
		return b.text("#log")
	}
	for bucket, prefix := range map[string]string{"direct": "", "proxied": "/store"} {
		store := node
		if prefix != "" {
			store = proxy + prefix
		}
		want := strings.Join([]string{
			"ready: 200",
			`no token: 401 urn:dunlin:problem:unauthenticated Bearer realm="dunlin"`,
			"put: 204 n1 1/1",
			"get: 200 one, the same ETag: true",
			"put with context: 204",
			"get again: 200 two",
			"get from the cache: 200 two, dot: true",
			"stale If-Match: 412 checked, not atomic",
			"session: 200 three, carried: true",
			"retry: 201 true " + prefix + "/kv/" + bucket + "/idem-",
			"next page: " + prefix + "/kv/" + bucket,
			"counter: 200 5",
			"batch: 200 two",
			"wrong parameter: 400 w",
			"wrong path: 404 urn:dunlin:problem:not-found",
			"delete: 204",
			"end",
		}, "\n")
		if got := visit(trusted, store, bucket); got != want {
			t.Errorf("%s:\n%s\nwant:\n%s", store, got, want)
		}
	}

	lines := strings.Split(visit(other, node, "refused"), "\n")
	for _, line := range lines[:len(lines)-1] {
		if !strings.HasSuffix(line, ": TypeError") {
			t.Errorf("a page of an origin that is not trusted got %q", line)
		}
	}
	if buckets := call(t, "GET", node+"/buckets", "", "Authorization", "Bearer "+token); len(lines) < 10 || strings.Contains(buckets, "refused") {
		t.Errorf("after %q: %s", lines, buckets)
	}
}

func TestTheManualsPageWorksWithDev(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/clients.md")
	if err != nil {
		t.Fatal(err)
	}
	base := freeBase(t)
	_, script, _ := strings.Cut(string(manual), "```js\n")
	script, _, _ = strings.Cut(script, "```")
	for i := 1; i <= 3; i++ {
		script = strings.ReplaceAll(script, fmt.Sprint(":", 8000+i, "'"), fmt.Sprint(":", base+i, "'"))
	}
	const head = `<!doctype html><script type="importmap">{"imports": {"dunlindb": "/src/index.js"}}</script>
		<script>onerror = console.log = (text) => { document.body.textContent = text; };</script>`
	files := http.NewServeMux()
	files.Handle("/src/", http.FileServer(http.Dir("../../../client/javascript")))
	files.Handle("/", page(head+`<body><script type="module">`+script+`</script>`))
	origin := site(t, files)
	run(t, nil, "dev", "--dir", t.TempDir(), "--port-base", fmt.Sprint(base), "--trusted-origins", origin+",https://example.com")
	for i := 1; i <= 3; i++ {
		awaitReady(t, fmt.Sprint("http://127.0.0.1:", base+i))
	}
	call(t, "PUT", fmt.Sprint("http://127.0.0.1:", base+1, "/kv/carts/alice"), `["tea"]`)
	ctx, stop := chromedp.NewContext(newBrowser(t))
	t.Cleanup(stop)
	b := &tab{t, ctx, origin}
	b.do(chromedp.Navigate(origin))
	b.await("body", `["plum","tea"]`)
}
