package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func clientOf(t *testing.T, url string, opt Options) *Client {
	c, err := New([]string{url}, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestAWriteThatWasNeverSentIsNotUnknown(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request has arrived") }))
	defer srv.Close()
	c := clientOf(t, srv.URL, Options{})
	for _, opt := range []Write{{IdempotencyKey: "a\nb"}, {Context: "\x00"}, {ContentType: "\x7f"}, {KeepEncoding: true}} {
		_, err := c.Bucket("b").Put(t.Context(), "k", nil, opt)
		if err == nil || errors.Is(err, ErrOutcomeUnknown) || !c.nodes.isGood(c.nodes.all[0]) {
			t.Errorf("%+v: %v", opt, err)
		}
	}
	c = clientOf(t, strings.Replace(srv.URL, "http", "https", 1), Options{Tries: 1})
	if err := putOne(t.Context(), c); err == nil || errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("https to a port of http: %v", err)
	}
}

// net/http repeats other requests by itself.
func TestAStrongWriteOnAClosedConnectionDoesNotWaitForItsNode(t *testing.T) {
	var requests atomic.Int64
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer srv.Close()
	c := clientOf(t, srv.URL, Options{})
	for range 2 {
		if _, err := c.Bucket("b").Put(t.Context(), "k", nil, Write{Strong: true}); err != nil {
			t.Fatal(err)
		}
	}
	if e := c.nodes.all[0]; requests.Load() != 3 || e.notBefore.Sub(e.failed) >= time.Second {
		t.Errorf("%d requests, with a wait of %s", requests.Load(), e.notBefore.Sub(e.failed))
	}
}
