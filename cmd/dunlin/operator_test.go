package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// The operator's credential goes only to nodes that ask for one, and never in clear text to another machine.
func TestOperatorSignsWhatIsAskedFor(t *testing.T) {
	t.Setenv("DUNLIN_SECRET", "a secret of some length")
	seen := make(chan string, 10) // methods, bodies, and whether there was a credential
	var asks atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		signed := strings.HasPrefix(r.Header.Get("Authorization"), "Bearer dnl_operator_")
		seen <- fmt.Sprintf("%s %s %t", r.Method, body, signed)
		if asks.Load() && !signed {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer node.Close()
	c := operatorClient(nil, nil)
	defer c.CloseIdleConnections()
	put := func(target string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, target, strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	open := put(node.URL)
	asks.Store(true)
	first, second := put(node.URL), put(node.URL)
	for i, want := range []string{"PUT x false", "PUT x false", "PUT x true", "PUT x true"} {
		if got := <-seen; got != want {
			t.Errorf("request %d: %s, want %s", i, got, want)
		}
	}
	if len(seen) > 0 || open != 200 || first != 200 || second != 200 {
		t.Errorf("%d more requests; answers %d, %d, %d", len(seen), open, first, second)
	}
	// To another machine, whose place the same node takes.
	c.Transport.(*operator).next.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(node.URL) }
	if status := put("http://n1.example:8000"); status != http.StatusUnauthorized || len(seen) != 1 || <-seen != "PUT x false" {
		t.Errorf("a credential went over plain HTTP; answer %d", status)
	}
}

func TestAWriteThatWasRefusedUnsignedAndSignedHasStoredNothing(t *testing.T) {
	t.Setenv("DUNLIN_SECRET", "a secret of some length")
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"detail":"w is out of range","outcome":"none"}`)
	}))
	defer node.Close()
	expectRun(t, 1, "w is out of range\n", "kv", "rm", "b", "k", "--w", "9", "--url", node.URL)
}
