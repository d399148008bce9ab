package browser

import (
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

const markup = `<img src=x onerror="document.title='broken'"><script>document.title='broken'</script>`

func TestConsole(t *testing.T) {
	urls := startLab(t)
	lab, n1 := urls[0], urls[1]
	call(t, "PUT", n1+"/buckets/views", `{"type":"counter","sloppy":false}`)
	call(t, "PUT", n1+"/buckets/cache", `{"conflict":"lww","ttl":"24h"}`)
	call(t, "POST", n1+"/kv/views/home?add=5", "")
	for i := range 60 {
		call(t, "PUT", fmt.Sprintf("%s/kv/orders/2026/%03d", urls[1+i%3], i), fmt.Sprintf(`{"total":%d}`, 7*i))
	}
	call(t, "PUT", n1+"/kv/carts/ann?w=all", "tea")
	call(t, "PUT", n1+"/kv/carts/ann?w=all", "coffee")
	call(t, "PUT", n1+"/kv/odd/"+url.PathEscape(markup), markup, "Content-Type", "text/html")
	b := newTab(t, n1, 404, 502) // 502: the page asks for the history of a node that has just died

	b.do(chromedp.Navigate(n1 + "/"))
	b.await("#verdict", "All 3 members answer.")
	b.await(".page[data-ready=Nodes] .charts", "Free disk")
	if names := b.text(".ring .name"); names != "n1|n2|n3" || strings.Contains(b.text("nav"), "Laboratory") {
		t.Errorf("the ring shows %q, and the pages are %q", names, b.text("nav"))
	}
	b.await("#data", "All data is on all its replicas.")
	b.await("#data tbody", "KiB")
	b.look("nodes")

	t.Run("buckets", func(t *testing.T) { bucketsAndKeys(&tab{t, b.ctx, n1}) })
	t.Run("siblings", func(t *testing.T) { mergeSiblings(&tab{t, b.ctx, n1}) })
	t.Run("markup", func(t *testing.T) { markupStaysText(&tab{t, b.ctx, n1}) })

	b.open("staleness", "Staleness")
	if n := strings.Count(b.text(".matrix"), "never stale"); n != 6 {
		t.Errorf("%d of 9 choices are never stale", n)
	}
	b.look("staleness")
	b.open("changes?action=join&node=n4", "Changes")
	b.await(".page", "25 % of all replicas would be copied")
	b.look("changes")

	b.open("", "Nodes")
	call(t, "POST", lab+"/lab/nodes/n3/kill", "")
	b.await("#verdict", "n3 has not answered since ")
	b.await("#verdict", "; reads and writes go on.")
	b.await("#data", "of 1,024 partitions: no answer from n3.")
	b.look("nodes-outage")
	call(t, "POST", n1+"/lab/nodes/n2/freeze", "") // a node of the laboratory passes that on
	b.await("#verdict", "all keys lack a majority of their replicas.")
	b.await("#verdict", "n1 itself may be cut off.")
	if advice := b.text("#verdict"); strings.Contains(advice, "remove") {
		t.Errorf("a node that reaches no majority advises a removal: %s", advice)
	}
	call(t, "POST", lab+"/lab/reset", "")
	b.await("#verdict", "All 3 members answer.")
}

func bucketsAndKeys(b *tab) {
	b.open("buckets", "Buckets")
	if got := b.text("td .badge"); got != "lww|siblings|siblings|siblings|counter" {
		b.t.Errorf("kinds: %s", got)
	}
	if got := b.text("td:last-child"); got != "sloppy|sloppy|sloppy|sloppy|strict" {
		b.t.Errorf("quorums: %s", got)
	}
	if got := b.text("tr:last-child td:nth-child(3)"); got != "1" {
		b.t.Errorf("keys of the bucket views: %s", got)
	}
	b.look("buckets")
	b.open("buckets?bucket=orders&flat=true", "Buckets")
	b.press("#next")
	b.await("a.key", "2026/050")
	b.fill("#prefix", "2026/01")
	b.press("#prefix")
	b.await("a.key", "2026/010")
	if n := len(strings.Split(b.text("a.key"), "|")); n != 10 {
		b.t.Errorf("%d keys have the prefix", n)
	}
	b.look("bucket")
	b.open("key?bucket=views&key=home", "Key")
	b.await(".value pre", "5")
}

func mergeSiblings(b *tab) {
	b.open("key?bucket=carts&key=ann", "Key")
	if got := b.text(".value pre"); got != "tea|coffee" || len(strings.Split(b.text(".chord"), "|")) != 3 {
		b.t.Errorf("siblings %q", got)
	}
	b.await(".page", "All replicas agree.")
	b.look("key")
	b.eval("window.confirm = () => true")
	b.fill("#text", "tea and coffee")
	b.press("#write")
	b.await("#outcome", "client answered at")
	if got := call(b.t, "GET", b.base+"/kv/carts/ann", ""); got != "tea and coffee" {
		b.t.Errorf("after the merge: %q", got)
	}
	b.look("key-written")

	// The line on the page gives the same.
	line := b.text(".line .command pre")
	if out, err := exec.Command("sh", "-c", line).Output(); err != nil || !strings.Contains(string(out), `"tea and coffee"`) {
		b.t.Errorf("%s: %s, %v", line, out, err)
	}
}

func markupStaysText(b *tab) {
	b.open("buckets?bucket=odd&flat=true", "Buckets")
	if key, value := b.text("a.key"), b.text(".preview"); key != markup || value != markup {
		b.t.Errorf("key %q, value %q", key, value)
	}
	b.press("a.key")
	b.await(".value pre", markup)
	if got := b.eval("document.querySelectorAll('main img, main script').length + document.title"); got != "0Key · Dunlin" {
		b.t.Errorf("elements from the value, and the title: %s", got)
	}
	b.look("key-markup")
}

func TestLogin(t *testing.T) {
	base := freeBase(t)
	at := func(offset int) string { return fmt.Sprint("127.0.0.1:", base+offset) }
	node, env := "http://"+at(1), []string{"DUNLIN_SECRET=a secret of this test alone"}
	run(t, env, "serve", "--name", "n1", "--data", t.TempDir(), "--http", at(1), "--rpc", at(101), "--gossip", at(201), "--access", "required")
	awaitReady(t, node)
	user := func(args ...string) string {
		cmd := exec.Command(program, append([]string{"user", "add", "--url", node}, args...)...)
		cmd.Env = env
		token, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(token))
	}
	admin, shop := user("ada", "--admin"), user("shop", "--read", "orders")
	for _, bucket := range []string{"orders", "salaries"} {
		call(t, "PUT", node+"/kv/"+bucket+"/one", "1", "Authorization", "Bearer "+admin)
	}
	if _, err := try("GET", node+"/lab/", ""); err == nil || !strings.Contains(err.Error(), ": 404 ") {
		t.Errorf("a node without a laboratory: %v", err)
	}
	b := newTab(t, node, 401, 403)
	logIn := func(token string) {
		b.await(".page[data-ready=login]", "")
		b.fill("#token", token)
		b.press("#token")
	}
	b.open("buckets", "login")
	b.look("login")
	logIn("dnl_wrong")
	b.await(".page", "does not accept this token")
	logIn(" " + shop + " ")
	b.await(".page[data-ready=Buckets]", "orders")
	if page := b.text("body"); strings.Contains(page, "salaries") || strings.Contains(page, "Users") || strings.Contains(page, shop) {
		t.Errorf("a reader of one bucket sees:\n%s", page)
	}
	b.open("", "Nodes")
	b.await("#verdict", "The only member answers.")

	b.press("#who button")
	logIn(admin)
	b.await("#nav", "Users")
	b.open("users", "Users")
	b.eval("window.confirm = () => true")
	b.press("tr:last-child .token button")
	b.await("#outcome", "The change holds on n1.")
	if _, err := try("GET", node+"/kv/orders/one", "", "Authorization", "Bearer "+shop); err == nil {
		t.Error("the revoked token works")
	}
	b.look("users")
	b.press("#token-shop")
	b.await("#outcome .command", "dnl_")
	token, _, _ := strings.Cut(b.text("#outcome .command pre"), "|")
	call(t, "GET", node+"/kv/orders/one", "", "Authorization", "Bearer "+token)
}
