package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// proxied is a laboratory of three nodes, before which tests put the manual's proxies.
type proxied struct {
	lab   string   // URL
	nodes []string // addresses
}

// TestProxiesUnderFaults checks what docs/load-balancers.md promises of its settings.
func TestProxiesUnderFaults(t *testing.T) {
	heavy(t)
	need(t, "proxies", errors.Join(installed("nginx"), installed("haproxy")))
	base := freeBase(t)
	defer startDev(t, t.TempDir(), base, "--lab").interrupt()
	c := proxied{lab: fmt.Sprintf("http://127.0.0.1:%d/lab", base)}
	for i := range 3 {
		c.nodes = append(c.nodes, fmt.Sprintf("127.0.0.1:%d", base+1+i))
	}
	for bucket, properties := range map[string]string{
		"views": `{"type":"counter"}`, "bank": `{"consistency":"strong"}`, "cache": `{"conflict":"lww"}`,
	} {
		poll.Eventually(t, time.Minute, "the bucket exists", func() error {
			return answers(t, 200, "PUT", c.url(0, "/buckets/"+bucket), properties)
		})
	}
	want(t, 204, "PUT", c.url(0, "/kv/demo/k?w=3"), "v")
	t.Run("weak ETags", c.weakETags)
	t.Run("lost answers", c.lostAnswers)
	t.Run("cut off", c.cutOff)
	t.Run("frozen", c.frozen)
	t.Run("killed", c.killed)
}

func (c proxied) url(node int, path string) string { return "http://" + c.nodes[node] + path }

func answers(t *testing.T, status int, method, url, body string) error {
	got, text, err := try(t.Context(), method, url, body)
	if err == nil && got != status {
		err = fmt.Errorf("%s %s: %d %s", method, url, got, text)
	}
	return err
}

// behind starts both proxies, which know of no earlier fault, and then causes the fault. It runs check for each proxy.
func (c proxied) behind(t *testing.T, nodes []string, fault string, check func(t *testing.T, proxy, base string)) {
	for i := range c.nodes {
		poll.Eventually(t, time.Minute, "the node is well", func() error {
			return answers(t, 200, "GET", c.url(i, "/kv/demo/k?r=3&pr=3"), "")
		})
		poll.Eventually(t, time.Minute, "the node has a quorum", func() error {
			return answers(t, 200, "GET", c.url(i, "/readyz?quorum=true"), "")
		})
	}
	bases := map[string]string{"nginx": startNginx(t, nodes, false), "HAProxy": startHAProxy(t, nodes)}
	if fault != "" {
		expect(t, 200, "POST", c.lab+fault, "")
	}
	var checks sync.WaitGroup
	for proxy, base := range bases {
		checks.Go(func() { t.Run(proxy, func(t *testing.T) { check(t, proxy, base) }) })
	}
	checks.Wait()
}

// round adds 1 to a counter three times, and reads three times. Each node has its turn at both.
func round(t *testing.T, base, counter string) {
	for range 3 {
		want(t, 200, "POST", base+counter+"?add=1", "")
	}
	for range 3 {
		want(t, 200, "GET", base+"/kv/demo/k", "")
	}
}

// wantCount checks a counter once all replicas answer.
func (c proxied) wantCount(t *testing.T, counter string, count int) {
	t.Helper()
	all := c.url(0, counter+"?r=3&pr=3")
	poll.Eventually(t, time.Minute, "all replicas answer", func() error { return answers(t, 200, "GET", all, "") })
	if got := strings.TrimSpace(expect(t, 200, "GET", all, "")); got != fmt.Sprint(count) {
		t.Errorf("%s is %s, want %d", counter, got, count)
	}
}

func (c proxied) cutOff(t *testing.T) {
	c.behind(t, c.nodes, "/cut?from=n3", func(t *testing.T, _, base string) {
		for range 5 {
			round(t, base, "/kv/views/cut")
		}
		poll.Eventually(t, time.Minute, "n3 knows of the cut", func() error {
			return answers(t, 503, "GET", c.url(2, "/readyz?quorum=true"), "")
		})
		for range 5 {
			round(t, base, "/kv/views/cut")
		}
		want(t, 204, "PUT", base+"/kv/cache/k?r=3", "v") // without R primaries, the proxy's key must have a date
	})
	expect(t, 200, "POST", c.lab+"/heal", "")
	c.wantCount(t, "/kv/views/cut", 2*10*3)
}

// The proxies give up writes at the frozen node. When it wakes, the counter has long forgotten their Idempotency-Keys.
func (c proxied) frozen(t *testing.T) {
	c.behind(t, c.nodes, "/nodes/n3/freeze", func(t *testing.T, _, base string) {
		round(t, base, "/kv/views/frozen")
		poll.Eventually(t, time.Minute, "the proxy has left n3", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // less than the proxy waits for n3
			defer cancel()
			for range 6 {
				if _, _, err := try(ctx, "GET", base+"/kv/demo/k", ""); err != nil {
					return err
				}
			}
			return nil
		})
		for range 24 {
			round(t, base, "/kv/views/frozen")
		}
	})
	expect(t, 200, "POST", c.lab+"/nodes/n3/thaw", "")
	poll.Eventually(t, time.Minute, "n3 has dropped a write of each proxy", func() error {
		_, metrics, err := try(t.Context(), "GET", c.url(2, "/metrics"), "")
		_, rest, _ := strings.Cut(metrics, "\ndunlin_http_abandoned_writes_total ")
		if count, _, _ := strings.Cut(rest, "\n"); err == nil && (count == "0" || count == "1") {
			err = errors.New("it has dropped " + count)
		}
		return err
	})
	c.wantCount(t, "/kv/views/frozen", 2*25*3)
}

func (c proxied) killed(t *testing.T) {
	var first sync.WaitGroup
	first.Add(2)
	killSecond := sync.OnceValue(func() error { return answers(t, 200, "POST", c.lab+"/nodes/n2/kill", "") })
	c.behind(t, c.nodes, "/nodes/n3/kill", func(t *testing.T, _, base string) {
		func() {
			defer first.Done()
			round(t, base, "/kv/views/killed")
		}()
		first.Wait()
		if err := killSecond(); err != nil {
			t.Fatal(err)
		}
		poll.Eventually(t, time.Minute, "the proxy passes on that n1 has no quorum", func() error {
			_, text, err := try(t.Context(), "GET", base+"/readyz", "")
			if err == nil && !strings.Contains(text, "degraded: no quorum") {
				err = errors.New(text)
			}
			return err
		})
		for range 10 { // a refusal must not make the proxy give n1 up
			if a := send(t, "GET", base+"/kv/demo/k?pr=2", ""); a.status != 502 && a.status != 503 {
				t.Errorf("a read that needs a quorum: %d", a.status)
			}
			want(t, 200, "GET", base+"/kv/demo/k?r=1", "")
		}
	})
}

// lostAnswers puts a relay before each node. The relays drop the first answer to each write that has the header Lose.
func (c proxied) lostAnswers(t *testing.T) {
	var lost sync.Map
	var relays []string
	for _, node := range c.nodes {
		forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
		relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if name := r.Header.Get("Lose"); name != "" {
				if _, before := lost.LoadOrStore(name, true); !before {
					forward.ServeHTTP(httptest.NewRecorder(), r)
					panic(http.ErrAbortHandler)
				}
			}
			forward.ServeHTTP(w, r)
		}))
		t.Cleanup(relay.Close)
		relays = append(relays, relay.Listener.Addr().String())
	}
	c.behind(t, relays, "", func(t *testing.T, proxy, base string) {
		for _, path := range []string{"/kv/views/" + proxy, "/kv/bank/" + proxy} {
			want(t, 200, "POST", base+path+"?add=1", "", "Lose", path)
			for range 2 { // the client's own key is kept
				want(t, 200, "POST", base+path+"?add=1", "", "Idempotency-Key", "mine")
			}
			if got := strings.TrimSpace(want(t, 200, "GET", base+path, "").body); got != "2" {
				t.Errorf("%s is %s, want 2", path, got)
			}
		}
		want(t, 204, "PUT", base+"/kv/demo/"+proxy, "v", "Lose", proxy+" put")
		want(t, 200, "GET", base+"/kv/demo/"+proxy+"?r=3", "") // not 300
		if key := want(t, 201, "POST", base+"/kv/fresh", "v").header.Get("Location"); strings.Contains(key, "idem-") {
			t.Errorf("the key %s does not sort by time", key)
		}
		// A POST to a bucket has no Idempotency-Key, so the proxy must not send it again.
		http.DefaultClient.CloseIdleConnections() // on a connection that is reused, HAProxy would hang up without an answer
		if a := send(t, "POST", base+"/kv/fresh", "v", "Lose", proxy+" post"); a.status != 502 {
			t.Errorf("a POST whose answer is lost: %d", a.status)
		}
	})
}

func (c proxied) weakETags(t *testing.T) {
	base := startNginx(t, c.nodes, false, "gzip on; gzip_types *; gzip_min_length 1;")
	for _, key := range []string{base + "/kv/demo/weak", base + "/kv/bank/weak"} {
		want(t, 204, "PUT", key, "one")
		tag := want(t, 200, "GET", key, "").header.Get("ETag")
		if !strings.HasPrefix(tag, "W/") {
			t.Fatalf("nginx left the ETag %s strong", tag)
		}
		want(t, 304, "GET", key+"?wait=10ms", "", "If-None-Match", tag)
		want(t, 204, "PUT", key, "two", "If-Match", tag)
		want(t, 412, "PUT", key, "three", "If-Match", tag)
		news := want(t, 200, "GET", key+"?wait=30s", "", "If-None-Match", tag)
		if news.body != "two" {
			t.Errorf("the value is %q", news.body)
		}
		want(t, 204, "DELETE", key, "", "If-Match", news.header.Get("ETag"))
	}
}
