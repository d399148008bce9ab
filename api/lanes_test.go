package api

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledUploadsLeaveSlotsToOtherBuckets(t *testing.T) {
	for _, c := range []struct{ method, path, begin string }{
		{"PUT", "/kv/hog/k", "v"}, {"POST", "/batch", `{"op":"put", "bucket": "hog","key":`},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Options{MaxInFlight: 16})
			stalled, sender := io.Pipe()
			defer sender.Close()
			for range 40 {
				r := httptest.NewRequest(c.method, c.path, io.MultiReader(strings.NewReader(c.begin), stalled))
				r.ContentLength = 2 * maxAhead
				go w.handler.ServeHTTP(httptest.NewRecorder(), r)
			}
			synctest.Wait()
			began := time.Now()
			w.put("/kv/quiet/k", "v")
			w.want(200, "GET", "/buckets", "")
			res := w.want(200, "POST", "/batch", `{"op":"get","bucket":"quiet","key":"k"}`).Body.String()
			if took := time.Since(began); w.flight() != 16 || took > groupLinger || !strings.Contains(res, `"status":200`) {
				t.Errorf("%s: %d slots are held, and the neighbour took %s: %s", c.path, w.flight(), took, res)
			}
		})
	}
}

func TestStalledBatchesDoNotSlowTheBatchOfAnotherBucket(t *testing.T) {
	for _, chunked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Options{MaxInFlight: 256})
			send := func(body io.Reader, length int) string {
				r, res := httptest.NewRequest("POST", "/batch", body), httptest.NewRecorder()
				if r.ContentLength = int64(length); chunked {
					r.ContentLength = -1
				}
				w.handler.ServeHTTP(res, r)
				return res.Body.String()
			}
			stalled, sender := io.Pipe()
			defer sender.Close()
			for range 400 {
				go send(io.MultiReader(strings.NewReader(`{"bucket":"hog",`), stalled), 2*maxAhead)
				synctest.Wait()
			}
			const lines, each = 8, 100 * time.Millisecond
			w.kv.block = func(context.Context) { time.Sleep(each) }
			body := ""
			for i := range lines {
				body += fmt.Sprintf(`{"op":"get","bucket":"quiet","key":"k%d"}`+"\n", i)
			}
			began := time.Now()
			res := send(strings.NewReader(body), len(body))
			if took := time.Since(began); took > 2*each || strings.Count(res, "\n") != lines || strings.Contains(res, "overloaded") {
				t.Errorf("chunked %t: the neighbour took %s: %s", chunked, took, res)
			}
		})
	}
}

func TestTheListingsOfDropsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		var begun atomic.Int64
		w.kv.block = func(context.Context) { begun.Add(1); time.Sleep(time.Millisecond) }
		var clients sync.WaitGroup
		for range 50 {
			clients.Go(func() { w.want(200, "DELETE", "/buckets/hog?keep_properties=true", "") })
		}
		if synctest.Wait(); begun.Load() != 2 {
			t.Errorf("%d listings have begun at once", begun.Load())
		}
		clients.Wait()
	})
}

func TestAFloodIsRefusedWithItsBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{MaxInFlight: 4}) // 100 requests a second
		w.kv.block = func(context.Context) { time.Sleep(40 * time.Millisecond) }
		var clients sync.WaitGroup
		var done, refused atomic.Int64
		for range 2000 {
			clients.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				res := httptest.NewRecorder()
				w.handler.ServeHTTP(res, httptest.NewRequestWithContext(ctx, "POST", "/kv/hog", strings.NewReader("v")))
				switch text := res.Body.String(); {
				case ctx.Err() != nil:
				case res.Code == 201:
					done.Add(1)
				case strings.Contains(text, ":overloaded") && strings.Contains(text, "bucket hog") && strings.Contains(text, `"outcome":"none"`):
					refused.Add(1)
				default:
					t.Errorf("%d %s", res.Code, text)
				}
			})
			time.Sleep(5 * time.Millisecond)
		}
		if clients.Wait(); done.Load() < 900 || refused.Load() < 600 {
			t.Errorf("in 10 s, %d requests were done in time, and %d refused", done.Load(), refused.Load())
		}
	})
}

func TestOneWarningForEachOverload(t *testing.T) {
	var o overloads
	began := time.Now()
	for _, c := range []struct {
		second time.Duration
		bucket string
		want   bool
	}{{0, "a", true}, {50, "a", false}, {50, "b", true}, {100, "a", false}, {161, "a", true}} {
		if got := o.begins(c.bucket, began.Add(c.second*time.Second)); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

// The node does 100 requests a second. A patient job keeps 80 of them in line, and a hasty client adds 30 a second.
func TestAHastyMinorityGetsNobodyRefused(t *testing.T) {
	for _, hasty := range []struct {
		method, target string
		deadline       time.Duration
	}{{"GET", "/kv/b/k", 400 * time.Millisecond}, {"POST", "/kv/b", 400 * time.Millisecond}, {"POST", "/kv/b?timeout=600ms", time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Options{MaxInFlight: 8})
			w.put("/kv/b/k", "v")
			w.kv.block = func(context.Context) { time.Sleep(80 * time.Millisecond) }
			var clients sync.WaitGroup
			var refused, late atomic.Int64
			end := time.Now().Add(10 * time.Second)
			for range 80 {
				clients.Go(func() {
					for time.Now().Before(end) {
						if w.do("POST", "/kv/b", "v").Code != 201 {
							refused.Add(1)
						}
					}
				})
			}
			for pause := time.Second / 30; time.Now().Before(end); time.Sleep(pause) {
				if hasty.method == "GET" {
					pause = time.Second / 12 // the reserve of so small a node has one slot for the reads
				}
				clients.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), hasty.deadline)
					defer cancel()
					res := httptest.NewRecorder()
					w.handler.ServeHTTP(res, httptest.NewRequestWithContext(ctx, hasty.method, hasty.target, nil))
					if ctx.Err() != nil || res.Code >= 300 {
						late.Add(1)
					}
				})
			}
			if clients.Wait(); refused.Load() > 0 || (late.Load() == 0) != (hasty.method == "GET") {
				t.Errorf("%+v: %d patient requests were refused, and %d hasty ones failed", hasty, refused.Load(), late.Load())
			}
		})
	}
}
