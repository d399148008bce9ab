package bulk

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/fleet"
	"github.com/dunlindb/dunlin/internal/node"
)

// startNode starts a node in this process and returns a client of it.
func startNode(t *testing.T) *client.Client {
	t.Helper()
	host := fleet.Loopback()
	ports, err := fleet.FreePorts(host, 3)
	if err != nil {
		t.Fatal(err)
	}
	address := func(i int) string { return fmt.Sprintf("%s:%d", host, ports[i]) }
	cfg := config.Default()
	cfg.Name, cfg.Data, cfg.MinFree, cfg.Durability = "n1", t.TempDir(), config.Free{Bytes: 1}, config.DurabilityOS
	cfg.HTTP, cfg.RPC, cfg.Gossip = address(0), address(1), address(2)
	n, err := node.Start(t.Context(), cfg, slog.New(slog.DiscardHandler), node.Deps{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	})
	c := connect(t, address(0))
	for tick := time.Tick(5 * time.Millisecond); c.Ready(t.Context()) != nil; {
		<-tick
	}
	return c
}

func connect(t *testing.T, address string) *client.Client {
	t.Helper()
	c, err := client.New([]string{address}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// throughProxy returns a client whose requests go to handle, which may pass them on to the node of c.
func throughProxy(t *testing.T, c *client.Client, handle func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler)) *client.Client {
	t.Helper()
	target, err := url.Parse(c.Endpoints()[0])
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		handle(w, r, body, proxy)
	}))
	t.Cleanup(server.Close)
	return connect(t, server.URL)
}

// siblingsOf returns the values of each key of a bucket.
func siblingsOf(t *testing.T, b *client.Bucket) map[string][]client.Sibling {
	t.Helper()
	out := map[string][]client.Sibling{}
	for e, err := range b.All(t.Context(), client.List{Values: true}) {
		if err != nil {
			t.Fatal(err)
		}
		if out[e.Key] = e.Siblings; len(e.Siblings) == 0 {
			out[e.Key] = []client.Sibling{{Value: e.Value, ContentType: e.ContentType, ContentEncoding: e.ContentEncoding, Expires: e.Expires}}
		}
	}
	return out
}

// textsOf returns the values of each key of a bucket, sorted and joined by "|".
func textsOf(t *testing.T, b *client.Bucket) map[string]string {
	t.Helper()
	out := map[string]string{}
	for key, siblings := range siblingsOf(t, b) {
		var texts []string
		for _, s := range siblings {
			texts = append(texts, string(s.Value))
		}
		slices.Sort(texts)
		out[key] = strings.Join(texts, "|")
	}
	return out
}

// setProperties sets the properties of a bucket, given as JSON.
func setProperties(t *testing.T, c *client.Client, bucket, properties string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, c.Endpoints()[0]+"/buckets/"+bucket, strings.NewReader(properties))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", properties, text)
	}
}
