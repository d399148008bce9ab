package api

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/kv/feed"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// fakeLog is the log of every member.
type fakeLog struct {
	mu      sync.Mutex
	keys    []string // entry i+1 names keys[i]
	run     uint64   // less 1
	broken  bool
	dropped bool
	epochs  func() *ring.Epochs
	service *feed.Service
}

func (w *world) newFeed(keys *kv.Service) *feed.Service {
	w.log.epochs = w.Cluster.Epochs
	w.log.service = feed.New(feed.Deps{
		Self: apitest.Self, Keys: keys, Peers: &w.log, Watch: w.Watch, ScanLog: w.log.scan, Epochs: w.Cluster.Epochs, Ready: w.Cluster.Ready,
		Properties: w.Buckets.Get, Now: w.kv.now,
		Dropped: func(context.Context, string, vclock.Stamp) bool { return w.log.dropped },
	})
	return w.log.service
}

func (l *fakeLog) Alive(ring.NodeID) bool { return true }

func (l *fakeLog) Trusted(ring.NodeID) bool { return true }

func (l *fakeLog) CallWhileAlive(ctx context.Context, _ ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	return l.service.Handlers()[endpoint](ctx, apitest.Self, body)
}

func (l *fakeLog) scan(_ context.Context, q replica.LogScan) (replica.LogPage, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last, epoch := uint64(len(l.keys)), l.epochs().Newest().Epoch()
	p := replica.LogPage{Next: replica.LogPosition{Run: l.run + 1, Number: last, Seen: last}, Oldest: epoch, Newest: epoch}
	switch {
	case l.broken:
		return p, apitest.ErrBroken
	case q.End:
		return p, nil
	case q.From.Run != p.Next.Run:
		return p, replica.ErrLogRun
	}
	for n := q.From.Number; n < last; n++ {
		p.Entries = append(p.Entries, replica.LogEntry{Number: n + 1, Key: l.keys[n]})
	}
	return p, nil
}

// changeLog changes the log of bucket b, and wakes its followers.
func (w *world) changeLog(change func(*fakeLog)) {
	w.log.mu.Lock()
	change(&w.log)
	w.log.mu.Unlock()
	w.Watch.Changed(watch.Key{Bucket: "b"})
}

func (w *world) logKey(key string) {
	w.changeLog(func(l *fakeLog) { l.keys = append(l.keys, key) })
}

func followedWorld(t *testing.T, opt Options) *world {
	w := newWorld(t, opt)
	w.want(200, "PUT", "/buckets/b", `{"changes":"2h"}`)
	return w
}

// changePage is what a client reads of a page, or of a problem.
type changePage struct {
	Changes                    []map[string]any
	Cursor, Type, Cause, Until string
	CaughtUp                   bool `json:"caught_up"`
	More, Complete, Reset      bool
	Status                     int
}

func pageOf(t *testing.T, body string) (p changePage) {
	t.Helper()
	if err := json.Unmarshal([]byte(body), &p); err != nil {
		t.Fatalf("%q: %v", body, err)
	}
	return p
}

func TestPagesOfChanges(t *testing.T) {
	w := followedWorld(t, Options{})
	get := func(query string) changePage {
		return pageOf(t, w.want(200, "GET", "/changes/b?"+query, "").Body.String())
	}
	w.put("/kv/b/a", "tea")
	p := get("")
	if len(p.Changes) != 1 || p.Changes[0]["value"] != "tea" || p.Changes[0]["etag"] == nil || !p.More || p.CaughtUp || p.Until == "" {
		t.Fatalf("the listing: %+v", p)
	}
	p = get("wait=5m&cursor=" + p.Cursor + "&until=" + p.Until)
	if p.Changes == nil || len(p.Changes) > 0 || p.More || !p.Complete || !p.CaughtUp || p.Until != "" {
		t.Fatalf("the end of the listing: %+v", p)
	}
	w.put("/kv/b/a", "coffee")
	w.logKey("a")
	w.logKey("\xff")
	body := w.want(200, "GET", "/changes/b?values=false&cursor="+p.Cursor, "").Body.String()
	if strings.Contains(body, `"value"`) || !strings.Contains(body, `"sibling_count":2`) ||
		!strings.Contains(body, `{"key":"/w==","key_encoding":"base64","deleted":true}`) {
		t.Errorf("without values: %s", body)
	}
	if p := get("cursor=now&wait=5m"); len(p.Changes) > 0 || p.More {
		t.Errorf("cursor=now: %+v", p)
	}
}

func TestRefusalsOfFollowers(t *testing.T) {
	w := followedWorld(t, Options{})
	cursor := pageOf(t, w.want(200, "GET", "/changes/b?cursor=now", "").Body.String()).Cursor
	refused := func(status int, kind, target string, headers ...string) {
		t.Helper()
		if p := pageOf(t, w.want(status, "GET", target, "", headers...).Body.String()); p.Type != "urn:dunlin:problem:"+kind {
			t.Errorf("%s: %+v", target, p)
		}
	}
	for _, accept := range []string{"*/*", eventStream} {
		refused(409, "no-feed", "/changes/other", "Accept", accept)
		for _, target := range []string{"b?cursor=" + cursor[1:], "other?cursor=" + cursor, "b?prefix=a&cursor=" + cursor, "b?limit=0", "b?r=1"} {
			refused(400, "parameter", "/changes/"+target, "Accept", accept)
		}
	}
	refused(400, "parameter", "/changes/b?until=tomorrow&cursor="+cursor)
	w.changeLog(func(l *fakeLog) { l.broken = true })
	refused(503, "quorum-unavailable", "/changes/b?cursor="+cursor)
	w.want(200, "PUT", "/buckets/b", `{"changes":null}`)
	refused(410, "start-over", "/changes/b?cursor="+cursor)
	refused(409, "no-feed", "/changes/b", "Accept", eventStream, "Last-Event-ID", cursor)
}

func TestALongPollGivesItsTurnBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{MaxInFlight: 1})
		target := "/changes/b?wait=30s&cursor=" + pageOf(t, w.want(200, "GET", "/changes/b?cursor=now", "").Body.String()).Cursor
		began := time.Now()
		if p := pageOf(t, w.want(200, "GET", target, "").Body.String()); !p.Complete || time.Since(began) != 30*time.Second {
			t.Errorf("after %v: %+v", time.Since(began), p)
		}
		answer := make(chan string)
		go func() { answer <- w.do("GET", target, "").Body.String() }()
		time.Sleep(time.Second)
		began = time.Now()
		w.put("/kv/b/a", "tea")
		w.logKey("a")
		if p := pageOf(t, <-answer); len(p.Changes) != 1 || time.Since(began) > 0 {
			t.Errorf("after %v: %+v", time.Since(began), p)
		}
		time.Sleep(time.Minute) // the watches end
	})
}

// listener reads a stream, in virtual time.
type listener struct {
	*httptest.ResponseRecorder
	t     *testing.T
	pipe  *io.PipeWriter
	lines *bufio.Scanner
}

func (l *listener) Write(b []byte) (int, error) { return l.pipe.Write(b) }

func (w *world) openStream(t *testing.T, target string, headers ...string) *listener {
	in, out := io.Pipe()
	l := &listener{httptest.NewRecorder(), t, out, bufio.NewScanner(in)}
	r := httptest.NewRequestWithContext(t.Context(), "GET", target, nil)
	r.Header.Set("Accept", eventStream)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	go func() {
		defer out.Close()
		w.handler.ServeHTTP(l, r)
	}()
	t.Cleanup(func() {
		_ = in.Close()
		time.Sleep(time.Minute) // the watches end
	})
	return l
}

// next returns the next event. It is the zero page at the end of the stream.
func (l *listener) next() changePage {
	l.t.Helper()
	fields := map[string]string{}
	for l.lines.Scan() && l.lines.Text() != "" {
		name, value, _ := strings.Cut(l.lines.Text(), ": ")
		fields[name] = value
	}
	if len(fields) == 0 {
		return changePage{}
	}
	p := pageOf(l.t, fields["data"])
	if l.Code != http.StatusOK || fields["id"] != p.Cursor || (fields["event"] == "problem") != (p.Status != 0) {
		l.t.Fatalf("%d: %v", l.Code, fields)
	}
	return p
}

func (l *listener) wantEnd(status int) {
	l.t.Helper()
	if p := l.next(); p.Status != status || p.Cursor != "" || l.lines.Scan() {
		l.t.Errorf("want the end with status %d: %+v", status, p)
	}
}

func TestAStreamDropsRepeatsAndBeginsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{MaxInFlight: 1})
		l := w.openStream(t, "/changes/b?cursor=now")
		first := l.next()
		w.put("/kv/b/a", "tea")
		for _, want := range []int{1, 0} {
			w.logKey("a")
			began := time.Now()
			if p := l.next(); len(p.Changes) != want || time.Since(began) > streamPause {
				t.Fatalf("want %d events; after %v: %+v", want, time.Since(began), p)
			}
		}
		began := time.Now()
		if p := l.next(); !p.Complete || time.Since(began) > 15*time.Second {
			t.Fatalf("the heartbeat, after %v: %+v", time.Since(began), p)
		}
		if p := w.openStream(t, "/changes/b?cursor=now", "Last-Event-ID", first.Cursor).next(); len(p.Changes) != 1 {
			t.Errorf("resumed: %+v", p)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{})
		w.put("/kv/b/a", "tea")
		l := w.openStream(t, "/changes/b")
		for _, reset := range []bool{false, true} {
			if p := l.next(); len(p.Changes) != 1 || p.Reset != reset {
				t.Fatalf("the listing: %+v", p)
			}
			if p := l.next(); !p.Complete || p.Reset {
				t.Fatalf("its end: %+v", p)
			}
			w.changeLog(func(l *fakeLog) { l.run++ })
		}
	})
}

func TestTheEndsOfAStream(t *testing.T) {
	for name, c := range map[string]struct {
		cause  func(*world)
		status int
	}{
		"the node stops":       {func(w *world) { w.Watch.Close() }, 0},
		"the members are gone": {func(w *world) { w.changeLog(func(l *fakeLog) { l.broken = true }) }, 503},
		"the property is gone": {func(w *world) { w.want(200, "PUT", "/buckets/b", `{"changes":null}`) }, 409},
		"credentials are due":  {func(w *world) { w.handler.RequireCredentials(); w.logKey("a") }, 401},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := followedWorld(t, Options{})
				l := w.openStream(t, "/changes/b?cursor=now")
				l.next()
				c.cause(w)
				l.wantEnd(c.status)
			})
		})
	}
}

func TestAStreamOfADroppedBucketEndsWithAnEmptyCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{})
		l := w.openStream(t, "/changes/b?cursor=now")
		cursor := l.next().Cursor
		w.log.dropped = true
		w.want(200, "DELETE", "/buckets/b", "")
		if p := l.next(); !p.Reset || !p.CaughtUp || p.More || len(p.Changes) > 0 {
			t.Errorf("%+v", p)
		}
		l.wantEnd(409)
		if p := pageOf(t, w.want(410, "GET", "/changes/b?cursor="+cursor, "").Body.String()); p.Cause != "dropped" {
			t.Errorf("%+v", p)
		}
	})
}

// EventSource would give up after a 503.
func TestAStreamThatCannotBeginSendsAnEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const page = "https://shop.example.com"
		w := followedWorld(t, Options{TrustedOrigins: []string{page}})
		w.Cluster.NotReady = apitest.ErrBroken
		l := w.openStream(t, "/changes/b", "Origin", page)
		l.wantEnd(503)
		if h := l.Header(); h.Get("Content-Type") != eventStream || h.Get(headerAllowOrigin) != page || !l.Flushed {
			t.Errorf("header %v", h)
		}
	})
}

func TestARevokedTokenGetsNoChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{})
		token := "Bearer " + w.credentials()['A']
		l := w.openStream(t, "/changes/b?cursor=now", "Authorization", token)
		poll, cursor := make(chan int), l.next().Cursor
		go func() { poll <- w.do("GET", "/changes/b?wait=30s&cursor="+cursor, "", "Authorization", token).Code }()
		time.Sleep(time.Second)
		if _, err := w.Access.Revoke(t.Context(), "admin-all", ""); err != nil {
			t.Fatal(err)
		}
		w.put("/kv/b/a", "secret")
		w.logKey("a")
		if l.wantEnd(401); <-poll != 401 {
			t.Error("the long poll was answered")
		}
	})
}
