package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/peer"
)

// inWaitingWorld runs a test in virtual time, on a node with one slot. The key b/k has a value with this ETag.
func inWaitingWorld(t *testing.T, test func(t *testing.T, w *world, etag string)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{MaxInFlight: 1})
		w.put("/kv/b/k", "old")
		test(t, w, w.want(200, "GET", "/kv/b/k", "").Header().Get("ETag"))
	})
}

// waiter starts a GET. The function that it returns checks the status and the time of the answer.
func (w *world) waiter(target string, headers ...string) func(status int, after time.Duration) *httptest.ResponseRecorder {
	var took time.Duration
	answer, began := make(chan *httptest.ResponseRecorder, 1), time.Now()
	go func() {
		rec := w.do("GET", target, "", headers...)
		took = time.Since(began)
		answer <- rec
	}()
	synctest.Wait()
	return func(status int, after time.Duration) *httptest.ResponseRecorder {
		w.t.Helper()
		rec := <-answer
		if rec.Code != status || took != after {
			w.t.Errorf("GET %s %q: %d after %s, want %d after %s; %s", target, headers, rec.Code, took, status, after, rec.Body)
		}
		return rec
	}
}

// change writes the key b/k after a second, and reports that as the store does.
func (w *world) change(method, body string) {
	time.Sleep(time.Second)
	w.want(204, method, "/kv/b/k"+map[string]string{"PUT": "?replace=true"}[method], body)
	w.Watch.Changed(watch.Key{Bucket: "b", Key: "k"})
}

func TestWaitEndsWithNews(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, etag string) {
		const url = "/kv/b/k?wait=30s"
		w.waiter(url)(200, 0)
		w.waiter(url, "If-None-Match", `"other"`)(200, 0)
		w.waiter(url, "If-None-Match", etag, "If-Match", `"other"`)(412, 0)
		w.waiter("/kv/b/none?wait=30s", "If-None-Match", etag)(404, 0)

		changed, gone := w.waiter(url, "If-None-Match", etag), w.waiter(url, "If-None-Match", "*")
		inSession := w.waiter(url, "If-None-Match", etag, headerSession, newSession)
		w.change("PUT", "new")
		if rec := changed(200, time.Second); rec.Body.String() != "new" || rec.Header().Get(headerContext) == "" || rec.Header().Get(headerSession) != "" {
			t.Errorf("%q, %v", rec.Body, rec.Header())
		}
		if session := inSession(200, time.Second).Header().Get(headerSession); !strings.Contains(session, "=") {
			t.Errorf("the session %q has not seen the value", session)
		}
		w.change("DELETE", "")
		gone(404, 2*time.Second)

		created := w.waiter(url)
		w.change("PUT", "again")
		created(200, time.Second)
	})
}

func TestWaitWithoutNews(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, etag string) {
		if got := w.waiter("/kv/b/k?wait=5m&timeout=1s", "If-None-Match", etag)(304, 5*time.Minute).Header().Get("ETag"); got != etag {
			t.Errorf("ETag %s", got)
		}
		w.waiter("/kv/b/none?wait=30s")(404, 30*time.Second)
		w.waiter("/kv/b/none?wait=0s")(404, 0)
		for _, query := range []string{"wait=30", "wait=6m", "wait=-1s", "wait=1s&trace=1"} {
			w.waiter("/kv/b/none?"+query)(400, 0)
		}
		const none = `dunlin_http_request_seconds_sum{method="GET",route="/kv/{bucket}/{key}"} 0` + "\n"
		if metrics := w.want(200, "GET", "/metrics", "").Body.String(); !strings.Contains(metrics, none) {
			t.Errorf("waiting counts as latency:\n%s", metrics)
		}
	})
}

func TestWaitEndsWithTheNode(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, etag string) {
		answer := w.waiter("/kv/b/k?wait=30s", "If-None-Match", etag)
		w.Watch.Close()
		answer(304, 0)
		w.waiter("/kv/b/none?wait=30s")(404, 0)
	})
}

func TestWaitEndsWithAFailedRead(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, etag string) {
		answer := w.waiter("/kv/b/k?wait=30s", "If-None-Match", etag)
		w.kv.err = &peer.QuorumError{Cause: peer.CauseUnavailable}
		w.Watch.Changed(watch.Key{Bucket: "b", Key: "k"})
		answer(503, 50*time.Millisecond)
	})
}

func TestWaitEndsWhenTheClientGoes(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, _ string) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		w.handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/kv/b/none?wait=5m", nil))
		if took := time.Since(began); took != time.Second+w.handler.api.opt.GoneGrace || w.Watch.Waiters() != 0 {
			t.Errorf("%d waiters after %s", w.Watch.Waiters(), took)
		}
	})
}

func TestARevokedTokenGetsNoNews(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, etag string) {
		answer := w.waiter("/kv/b/k?wait=30s", "If-None-Match", etag, "Authorization", "Bearer "+w.credentials()['A'])
		if _, err := w.Access.Revoke(t.Context(), "admin-all", ""); err != nil {
			t.Fatal(err)
		}
		w.change("PUT", "secret")
		if rec := answer(401, time.Second); rec.Header().Get("ETag") != "" {
			t.Error(rec.Header())
		}
	})
}
