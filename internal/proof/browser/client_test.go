package browser

import (
	_ "embed"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

//go:embed testdata/client.html
var clientPage string

// The JavaScript client runs in a page of another origin. Its first URL never answers.
func TestTheJavaScriptClient(t *testing.T) {
	files := http.NewServeMux()
	files.Handle("/", page(clientPage))
	files.Handle("/dunlindb/", http.StripPrefix("/dunlindb", http.FileServer(http.Dir("../../../client/javascript/src"))))
	origin := site(t, files)
	silent := site(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))

	base := freeBase(t)
	at := func(offset int) string { return fmt.Sprint("127.0.0.1:", base+offset) }
	node, env := "http://"+at(1), []string{"DUNLIN_SECRET=a secret of this test alone"}
	run(t, env, "serve", "--name", "n1", "--data", t.TempDir(), "--http", at(1), "--rpc", at(101), "--gossip", at(201), "--access", "required",
		"--trusted-origins", origin)
	awaitReady(t, node)
	command := func(line string, more ...string) string {
		cmd := exec.Command(program, append(strings.Fields(line), "--url", node)...)
		cmd.Env = append(more, env...)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return strings.TrimSpace(string(out))
	}
	token := command("user add ada --admin")
	for _, bucket := range []string{
		"notes changes=2h", "counter type=counter", "set type=set", "document type=document", "strong consistency=strong",
	} {
		command("bucket set "+bucket, "DUNLIN_TOKEN="+token)
	}

	ctx, stop := chromedp.NewContext(newBrowser(t)) // not newTab, which forbids other origins
	t.Cleanup(stop)
	b := &tab{t, ctx, origin}
	b.do(chromedp.Navigate(origin + "/?" + url.Values{"node": {node}, "silent": {silent}, "token": {token}}.Encode()))
	b.await("#log", "the end")
	want := strings.Join([]string{
		"put and update: two!",
		"packed bytes: 31,139,0,gzip,true",
		"dots: 9223372036854775808,3",
		"range: a 4,.. 26",
		"condition: PreconditionFailed, 412",
		"bound: PreconditionFailed, 412",
		"no token: Forbidden, 401",
		`batch: 2,written,written,PreconditionFailed,["x"],{"a":1},null`,
		"lock: the page,true",
		"changes: true,two!",
		"eight watches: wwwwwwww",
		"delete: null,1,..,w",
		"the end",
	}, "\n")
	if got := strings.TrimSpace(b.text("#log")); got != want {
		t.Errorf("the page shows\n%s\nwant:\n%s", got, want)
	}
}

//go:embed testdata/watches.html
var watchesPage string

// All tabs share six connections to a node. Two tabs with three watches each must leave room for writes, which share one preflight.
func TestWatchesOfTwoTabsLeaveConnections(t *testing.T) {
	files := http.NewServeMux()
	files.Handle("/", page(watchesPage))
	files.Handle("/dunlindb/", http.StripPrefix("/dunlindb", http.FileServer(http.Dir("../../../client/javascript/src"))))
	origin := site(t, files)
	var reads, polls, preflights atomic.Int64
	node := site(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"Allow-Origin", "Allow-Methods", "Allow-Headers"} {
			w.Header().Set("Access-Control-"+name, "*")
		}
		switch {
		case r.Method == http.MethodOptions:
			preflights.Add(1)
			w.Header().Set("Access-Control-Max-Age", "600")
		case r.Method == http.MethodPut:
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Has("wait"):
			polls.Add(1)
			defer polls.Add(-1)
			<-r.Context().Done()
		default:
			reads.Add(1)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"values":[]}`)
		}
	}))

	ctx := newBrowser(t)
	var last *tab
	for range 2 {
		next, stop := chromedp.NewContext(ctx)
		t.Cleanup(stop)
		ctx, last = next, &tab{t, next, origin}
		last.do(chromedp.Navigate(origin + "/?" + url.Values{"node": {node}}.Encode()))
		last.await("#log", "watching")
	}
	poll.Eventually(t, patience, "four watches wait, and two ask again", func() bool { return polls.Load() == 4 && reads.Load() >= 8 })
	last.do(chromedp.Click("#write"))
	last.await("#log", "written")
	if got := preflights.Load(); got != 1 {
		t.Errorf("the puts of one key had %d preflights, want 1", got)
	}
}
