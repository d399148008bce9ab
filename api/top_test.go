package api

import (
	"context"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/peer"
)

func topOf(t *testing.T, w *world, query string) client.Top {
	t.Helper()
	return decoded[client.Top](t, w.want(200, "GET", "/cluster/top"+query, "").Body.Bytes())
}

// wantWeights compares entries with a text such as "b/k=3 b/l=1".
func wantWeights(t *testing.T, entries []client.TopEntry, want string) {
	t.Helper()
	var got []string
	for _, e := range entries {
		got = append(got, strings.TrimSuffix(e.Client+e.Bucket+"/"+e.RawKey(), "/")+"="+strconv.FormatInt(e.Weight, 10))
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("weights %q, want %q", got, want)
	}
}

func TestTopWeighsRequests(t *testing.T) {
	w := newWorld(t, Options{})
	chunked := httptest.NewRequest("PUT", "/kv/b/x%2F%FF", strings.NewReader(strings.Repeat("v", 40<<10)))
	chunked.ContentLength, chunked.RemoteAddr = -1, "[2001:db8::1]:5"
	w.handler.ServeHTTP(httptest.NewRecorder(), chunked)
	w.want(200, "GET", "/kv/b/x/%ff", "")
	w.want(200, "GET", "/kv/listed", "")
	w.want(400, "GET", "/kv/no%20bucket/k", "")
	w.want(401, "GET", "/kv/closed/k", "", "Authorization", "Bearer dnl_wrong")
	w.want(200, "GET", "/livez", "")
	got := topOf(t, w, "")
	wantWeights(t, got.Buckets, "listed=16 b=6")
	wantWeights(t, got.Keys, "b/x/\xff=6")
	wantWeights(t, got.Clients, "192.0.2.1=21 2001:db8::1=3")
	if k := got.Keys[0]; k.Requests != 2 || k.BytesIn != 40<<10 || k.BytesOut != 40<<10 {
		t.Errorf("%+v", k)
	}
}

func TestTopWeighsOperationsForTheirKeysAndTheirUser(t *testing.T) {
	w := newWorld(t, Options{})
	token := "Bearer " + w.credentials()['A']
	w.batch("/batch", `{"op":"put","bucket":"a","key":"k","value":"`+strings.Repeat("v", 20<<10)+`"}
{"op":"put","bucket":"b","key":"k","value":"1"}
{"op":"put","bucket":"b","key":"l","value":"1"}
{"op":"get","bucket":"a","key":"k"}`, "Authorization", token)
	w.want(200, "DELETE", "/kv/b?prefix=l", "", "Authorization", token)
	got := topOf(t, w, "")
	wantWeights(t, got.Keys, "a/k=4 b/l=2 b/k=1")
	wantWeights(t, got.Clients, "admin-all=9")
}

func TestTopCountsOnlyRefusalsForLoadOrRoom(t *testing.T) {
	for cause, want := range map[peer.Cause]int64{peer.CauseFull: 2, peer.CauseOverloaded: 2, peer.CauseUnavailable: 0} {
		w := newWorld(t, Options{})
		w.kv.err = &peer.QuorumError{Cause: cause}
		w.do("PUT", "/kv/b/k", "v")
		w.batch("/batch", `{"op":"put","bucket":"b","key":"k","value":"1"}`)
		if got := topOf(t, w, "").Keys[0]; got.Refused != want {
			t.Errorf("%v: %+v", cause, got)
		}
	}
}

func TestTopAnswersUnderOverloadAndShowsSlowRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, release := busyWorld(t)
		w.want(503, "PUT", "/kv/b/late", "v")
		time.Sleep(2 * time.Second)
		if got := topOf(t, w, ""); got.Total.Refused != 1 {
			t.Errorf("%+v", got)
		}
		release()
		if s := topOf(t, w, "").Slow[0]; s.Key != "held" || s.Status != 404 || s.TookMS < 2000 || s.Node != "n1" || s.Client != "192.0.2.1" {
			t.Errorf("%+v", s)
		}
	})
}

func TestTopShowsTheWaitForAdmission(t *testing.T) {
	w := newWorld(t, Options{})
	rec := &recorder{route: &routes[0], queued: 700 * time.Millisecond}
	for _, took := range []time.Duration{time.Second, 1200 * time.Millisecond} {
		w.handler.api.weighRequest(rec, httptest.NewRequest("GET", "/kv/b/k", nil), ending{took: took})
	}
	if s := topOf(t, w, "").Slow; len(s) != 1 || s[0].QueuedMS != 700 || s[0].TookMS != 1200 {
		t.Errorf("%+v", s)
	}
}

func TestTopDoesNotCallWaitersSlow(t *testing.T) {
	inWaitingWorld(t, func(t *testing.T, w *world, etag string) {
		w.waiter("/kv/b/k?wait=5s", "If-None-Match", etag)(304, 5*time.Second)
		if slow := topOf(t, w, "").Slow; len(slow) > 0 {
			t.Errorf("a long poll: %+v", slow)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{})
		time.Sleep(time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := httptest.NewRequestWithContext(ctx, "GET", "/changes/b?cursor=now", nil)
		r.Header.Set("Accept", eventStream)
		go w.handler.ServeHTTP(httptest.NewRecorder(), r)
		time.Sleep(heartbeat + time.Second)
		wantWeights(t, topOf(t, w, "").Buckets, "b=32")
		cancel()
		w.want(200, "GET", "/changes/b?cursor=now&wait=5s", "")
		time.Sleep(heartbeat)
		got := topOf(t, w, "")
		if wantWeights(t, got.Buckets, "b=48"); len(got.Slow) > 0 {
			t.Errorf("a stream: %+v", got.Slow)
		}
	})
}

func TestTopAddsMembersUpAndNamesTheMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, other := newWorld(t, Options{}), newWorld(t, Options{})
		w.put("/kv/b/%FF", "v")
		other.put("/kv/b/%FF", "v")
		other.put("/kv/b/%FE", "v")
		w.Peers.Answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
			return other.handler.Handlers()[endpoint](ctx, apitest.Self, body)
		}
		wantWeights(t, topOf(t, w, "").Keys, "b/\xff=2 b/\xfe=1")
		wantWeights(t, topOf(t, w, "?node=n2").Buckets, "b=2")
		w.want(400, "GET", "/cluster/top?node=n9", "")

		for reason, answer := range map[string]func(context.Context) error{
			"release 0.4":     func(context.Context) error { return peer.Refuse(peer.CodeUnknownEndpoint, "no endpoint") },
			"within 3s":       func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
			"cannot be asked": func(context.Context) error { return nil },
		} {
			w.Peers.Answer = func(ctx context.Context, _ string, _ []byte) ([]byte, error) { return []byte("garbage"), answer(ctx) }
			got := topOf(t, w, "")
			if m := got.Missing; len(got.Nodes) != 1 || len(m) != 2 || !strings.Contains(m[0].Reason, reason) || m[1].Reason != "it is down" {
				t.Errorf("want %q: %+v", reason, got)
			}
		}
	})
}

func BenchmarkWeighRequest(b *testing.B) {
	a, rec, r := newWorld(b, Options{}).handler.api, &recorder{route: &routes[0]}, httptest.NewRequest("GET", "/", nil)
	r.SetPathValue("bucket", "orders")
	keys := make([]string, 1<<16)
	for i := range keys {
		keys[i] = "customer-" + strconv.Itoa(1e6+i)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		r.SetPathValue("key", keys[i%len(keys)])
		a.weighRequest(rec, r, ending{status: 200})
	}
}
