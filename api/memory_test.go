package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/internal/kv/watch"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const largeKeys = 4

var largeValue = strings.Repeat("v", 600<<10)

// tightWorld is a node with two slots, whose budget has room for one large value. The keys k0, k1, … of the bucket b have such values.
type tightWorld struct {
	*world
	server *server.Server
	pipes  *apitest.Pipes
}

func inTightWorld(t *testing.T, test func(t *testing.T, w tightWorld)) {
	inWorldWith(t, Options{Memory: 1 << 20, MaxInFlight: 2}, test)
}

// inWorldWith is inTightWorld with other limits.
func inWorldWith(t *testing.T, opt Options, test func(t *testing.T, w tightWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := tightWorld{world: followedWorld(t, opt), pipes: apitest.NewPipes()}
		for i := range largeKeys {
			w.put(fmt.Sprint("/kv/b/k", i), largeValue)
		}
		w.server = server.New(server.Options{}, w.handler)
		go w.server.Serve(w.pipes)
		test(t, w)
		w.server.Close()
		time.Sleep(time.Minute)
		if s := w.stats(); s.Used+w.handler.api.arriving.Stats().Used != 0 || s.Waiting != 0 || w.flight() != 0 {
			t.Errorf("at the end: %+v, and %d slots are taken", s, w.flight())
		}
	})
}

func (w tightWorld) stats() budget.Stats { return w.handler.api.budget.Stats() }

// open sends a request, or its beginning, and reads nothing.
func (w tightWorld) open(request string) net.Conn {
	c := w.pipes.Dial()
	go io.WriteString(c, request)
	time.Sleep(10 * time.Millisecond)
	return c
}

// occupy takes the whole budget, except for the reserve.
func (w tightWorld) occupy() (release func()) {
	claim := w.handler.api.budget.Claim(nil)
	claim.SetOwner("b")
	claim.Set(w.stats().Limit)
	return claim.Release
}

func requestText(line, header, body string) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: n1\r\n%sContent-Length: %d\r\n\r\n%s", line, header, len(body), body)
}

func wholeAnswer(from io.Reader) (string, error) {
	res, err := http.ReadResponse(bufio.NewReader(from), nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(res.Body)
	return string(body), err
}

func getLine(key string) string { return `{"op":"get","bucket":"b","key":"` + key + `"}` + "\n" }

func largePutLine(key string) string {
	return `{"op":"put","bucket":"b","key":"` + key + `","value":"` + largeValue + `"}` + "\n"
}

func TestAStalledReaderIsClosedOnlyWhenOthersWait(t *testing.T) {
	for name, request := range map[string]string{
		"get":           requestText("GET /kv/b/k0", "", ""),
		"trace":         requestText("GET /kv/b/k0?trace=1", "Accept: application/json\r\n", ""),
		"returned body": requestText("PUT /kv/b/k0?returnbody=true", "", "tea"),
		"listing":       requestText("GET /kv/b?values=true", "", ""),
		"feed":          requestText("GET /changes/b", "", ""),
		"stream":        requestText("GET /changes/b", "Accept: text/event-stream\r\n", ""),
		"batch":         requestText("POST /batch", "", getLine("k0")+getLine("k1")),
	} {
		t.Run(name, func(t *testing.T) {
			inTightWorld(t, func(t *testing.T, w tightWorld) {
				c := w.open(request)
				begun := make([]byte, 1000)
				_, _ = io.ReadFull(c, begun)
				time.Sleep(20 * time.Second)
				w.put("/kv/small/k", "tea")
				w.want(200, "GET", "/kv/small/k", "")
				if s := w.stats(); s.Closed != 0 || s.Used < len(largeValue) {
					t.Fatalf("while nobody waits: %+v", s)
				}
				w.want(200, "GET", "/kv/b/k1?timeout=1s", "")
				if _, err := wholeAnswer(io.MultiReader(strings.NewReader(string(begun)), c)); err == nil || w.stats().Closed != 1 {
					t.Errorf("the stalled client got the error %v; %+v", err, w.stats())
				}
			})
		})
	}
}

// deafConn reads nothing more after its first bytes, until ctx ends.
type deafConn struct {
	net.Conn
	left int
	ctx  context.Context
}

func (c *deafConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		<-c.ctx.Done()
	}
	n, err := c.Conn.Read(p)
	c.left -= n
	return n, err
}

func TestAStalledReaderOfHTTP2IsClosed(t *testing.T) {
	for _, reads := range []int{1 << 30, 20 << 10} { // only the stream stalls, or the whole connection
		inTightWorld(t, func(t *testing.T, w tightWorld) {
			keys, pipes := apitest.NewKeys(t), apitest.NewPipes()
			go w.server.ServeTLS(pipes, keys.Server.Config())
			deaf, hear := context.WithCancel(t.Context())
			defer hear()
			client := keys.Caller(2, func() (net.Conn, error) { return &deafConn{pipes.Dial(), reads, deaf}, nil })
			res, err := client.Get("https://localhost/kv/b/k0")
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			w.want(200, "GET", "/kv/b/k1?timeout=20s", "")
			hear()
			if _, err := io.ReadAll(res.Body); err == nil {
				t.Error("the answer looks complete")
			}
		})
	}
}

func TestAStalledUploadIsClosed(t *testing.T) {
	for _, request := range []string{
		requestText("PUT /kv/b/new", "", largeValue),
		"PUT /kv/b/new HTTP/1.1\r\nHost: n1\r\nTransfer-Encoding: chunked\r\n\r\nfffff\r\n" + largeValue,
		requestText("POST /batch", "", largePutLine("new")),
	} {
		inTightWorld(t, func(t *testing.T, w tightWorld) {
			others := w.handler.api.arriving.Claim(nil) // so that an upload without a length claims the budget
			others.Set(w.stats().Limit)
			defer others.Release()
			c, answer := w.open(request[:50<<10]), make(chan string)
			go func() {
				body, _ := wholeAnswer(c)
				answer <- body
			}()
			w.want(200, "GET", "/kv/b/k1?timeout=20s", "")
			if body := <-answer; !strings.Contains(body, "the body stalled") || !strings.Contains(body, `"outcome":"none"`) {
				t.Errorf("%.20s: %s", request, body)
			}
		})
	}
}

// slowReader yields 25 KiB a second.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), 4<<10)])
	time.Sleep(time.Duration(n) * time.Second / (25 << 10))
	return n, err
}

func TestSlowClientsAreNotClosed(t *testing.T) {
	inTightWorld(t, func(t *testing.T, w tightWorld) {
		var clients sync.WaitGroup
		reader, writer := w.open(requestText("GET /kv/b/k0", "", "")), w.pipes.Dial()
		clients.Go(func() {
			if body, err := wholeAnswer(slowReader{reader}); body != largeValue {
				t.Errorf("the reader got %d bytes: %v", len(body), err)
			}
		})
		clients.Go(func() { // its wait and its upload together exceed the time for a body
			_, _ = io.Copy(writer, slowReader{strings.NewReader(requestText("PUT /kv/b/new", "", largeValue))})
			if body, err := wholeAnswer(writer); body != "" || err != nil {
				t.Errorf("the writer got %s: %v", body, err)
			}
		})
		time.Sleep(time.Second)
		w.want(200, "GET", "/kv/b/k1", "")
		clients.Wait()
	})
}

func TestRequestsWaitForMemoryWithoutASlot(t *testing.T) {
	inTightWorld(t, func(t *testing.T, w tightWorld) {
		time.AfterFunc(20*time.Second, w.occupy())
		patient, hasty := w.waiter("/kv/b/k0"), w.waiter("/kv/b/k0?timeout=4s")
		revoked := w.waiter("/kv/b/k0", "Authorization", "Bearer "+w.credentials()['A'])
		if _, err := w.Access.Revoke(t.Context(), "admin-all", ""); err != nil {
			t.Fatal(err)
		}
		w.waiter("/kv/small/k")(404, 0)
		w.waiter("/kv/b")(200, 0)
		if metrics := w.want(200, "GET", "/metrics", "").Body.String(); !strings.Contains(metrics, "dunlin_http_memory_waiting 3\n") {
			t.Error(metrics)
		}
		if p := problemOf(t, w.want(503, "PUT", "/kv/b/new?timeout=1s", largeValue)); p.Outcome != "none" || !p.Retryable {
			t.Errorf("%+v", p)
		}
		hasty(503, 3*time.Second)
		patient(200, 20*time.Second)
		revoked(401, 20*time.Second)
	})
}

func TestPagesEndEarlyAndLoseNoKey(t *testing.T) {
	for _, target := range []string{"/kv/b?values=true&after=", "/changes/b?cursor="} {
		inTightWorld(t, func(t *testing.T, w tightWorld) {
			time.AfterFunc(10*time.Second, w.occupy())
			var keys []string
			for from, more := "", true; more; {
				var page struct {
					Keys, Changes []struct{ Key, Value string }
					Next, Cursor  string
					More          bool
				}
				if err := json.Unmarshal(w.want(200, "GET", target+from, "").Body.Bytes(), &page); err != nil {
					t.Fatal(err)
				}
				for i, e := range append(page.Keys, page.Changes...) {
					if keys = append(keys, e.Key); i > 0 || e.Value != largeValue {
						t.Errorf("%s: entry %d of a page has %d bytes", target, i, len(e.Value))
					}
				}
				from, more = page.Next+page.Cursor, page.Next != "" || page.More
			}
			if !slices.Equal(keys, []string{"k0", "k1", "k2", "k3"}) {
				t.Errorf("%s: %q", target, keys)
			}
		})
	}
}

// Each batch holds a line or a result when it finds that it needs more than the budget has.
func TestBatchesThatNeedMoreDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{Memory: 4 << 20})
		w.put("/kv/b/odd", largeValue)
		var clients sync.WaitGroup
		for i := range 6 {
			clients.Go(func() {
				key := fmt.Sprint("new", i)
				body := w.do("POST", "/batch", getLine("odd")+getLine(key)+largePutLine(key)+getLine(key)+getLine("odd")).Body.String()
				if n := strings.Count(body, `"status":20`); n != 4 || len(body) < 3*len(largeValue) {
					t.Errorf("%d lines succeeded, with %d bytes", n, len(body))
				}
			})
		}
		clients.Wait()
		if s := w.handler.api.budget.Stats(); s.Used != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestWaitersKeepNoLargeValue(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	inTightWorld(t, func(t *testing.T, w tightWorld) {
		const waiters = 8
		etag := w.want(200, "GET", "/kv/b/k0", "").Header().Get("ETag")
		cursor := pageOf(t, w.want(200, "GET", "/changes/b?cursor=now", "").Body.String()).Cursor
		fresh := largeValue + "fresh"
		before := heap()
		var clients sync.WaitGroup
		for i := range waiters {
			target := []string{"/kv/b/k0?wait=1m", "/changes/b?wait=1m&cursor=" + cursor}[i/(waiters-2)]
			clients.Go(func() {
				if rec := w.do("GET", target, "", "If-None-Match", etag, headerSession, newSession); !strings.Contains(rec.Body.String(), fresh) {
					t.Errorf("%s: %d %.200s", target, rec.Code, rec.Body)
				}
			})
		}
		time.Sleep(time.Second)
		if grown := heap() - before; grown > 2*len(largeValue) || w.stats().Used != 0 {
			t.Errorf("the waiters hold %d bytes; %+v", grown, w.stats())
		}
		w.put("/kv/b/k0?replace=true", fresh)
		time.AfterFunc(10*time.Second, w.occupy())
		w.Watch.Changed(watch.Key{Bucket: "b", Key: "k0"})
		w.logKey("k0")
		clients.Wait()
	})
}
