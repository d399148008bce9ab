package bulk

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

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
	return testnode.Connect(t, server.URL)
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

func setProperties(t *testing.T, b *client.Bucket, p client.Properties) {
	t.Helper()
	if _, err := b.SetProperties(t.Context(), p); err != nil {
		t.Fatal(err)
	}
}
