package api

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const leastMemory = 32 << 20

func chunkedText(line, body string) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: n1\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", line, len(body), body)
}

// largeUploads returns each way to write largeValue to the bucket b.
func largeUploads(key string) []string {
	return []string{
		requestText("PUT /kv/b/"+key, "", largeValue), chunkedText("PUT /kv/b/"+key, largeValue),
		requestText("POST /batch", "", largePutLine(key)), chunkedText("POST /batch", largePutLine(key)),
	}
}

// trickle sends a request in pieces, one a second, and returns the body of the answer.
func trickle(c net.Conn, request string, piece int) (string, error) {
	go func() {
		for part := range slices.Chunk([]byte(request), piece) {
			if _, err := c.Write(part); err != nil {
				return
			}
			time.Sleep(time.Second)
		}
	}()
	return wholeAnswer(c)
}

func TestSlowTransfersCostOnlyTheirBucket(t *testing.T) {
	download, smaller := requestText("GET /kv/b/k0", "", ""), requestText("PUT /kv/b/new", "", largeValue[:400<<10])
	for _, request := range append(largeUploads("new"), download, smaller) {
		inWorldWith(t, Options{Memory: leastMemory}, func(t *testing.T, w tightWorld) {
			for i := range 1500 {
				w.put(fmt.Sprint("/kv/shop/k", i), "v")
			}
			for range 100 {
				w.open(request[:min(len(request), 300<<10)])
			}
			before := w.stats()
			w.put("/kv/shop/page", largeValue)
			w.want(200, "GET", "/kv/shop/page", "")
			batch := chunkedText("POST /batch", `{"op":"get","bucket":"shop","key":"page"}`)
			if body, err := wholeAnswer(w.open(batch)); len(body) < len(largeValue) {
				t.Errorf("%.20s: the batch got %s: %v", request, body, err)
			}
			if page := w.want(200, "GET", "/kv/shop?limit=10000", "").Body.String(); !strings.Contains(page, `"page"`) {
				t.Errorf("%.20s: the page ends early", request)
			}
			if after := w.stats(); before.Waiting == 0 || after.Waits != before.Waits {
				t.Errorf("%.20s: %+v, and after the neighbour's requests %+v", request, before, after)
			}
		})
	}
}

func TestAnUploadWithoutALengthClaimsWhatHasArrived(t *testing.T) {
	for _, request := range []string{chunkedText("PUT /kv/b/new", largeValue), chunkedText("POST /batch", largePutLine("new"))} {
		inWorldWith(t, Options{Memory: leastMemory}, func(t *testing.T, w tightWorld) {
			const clients, sent = 100, 48 << 10
			for range clients {
				w.open(request[:sent])
			}
			if s := w.handler.api.arriving.Stats(); w.stats().Used > 0 || s.Used < clients*sent || s.Used > 2*clients*sent {
				t.Errorf("%.20s: %+v", request, s)
			}
		})
	}
}

func TestUploadsThatOutgrowTheBudgetAllEnd(t *testing.T) {
	inWorldWith(t, Options{Memory: 8 << 20}, func(t *testing.T, w tightWorld) {
		var clients sync.WaitGroup
		for i := range 40 {
			clients.Go(func() {
				chunked := largeUploads(fmt.Sprint(i))[1+i%2*2]
				if body, err := trickle(w.pipes.Dial(), chunked, 200<<10); err != nil || strings.Contains(body, "problem") {
					t.Errorf("upload %d: %s %v", i, body, err)
				}
			})
		}
		if clients.Wait(); w.stats().Waits == 0 {
			t.Error("the budget was not short")
		}
	})
}

func TestASteadyUploadMayTakeLong(t *testing.T) {
	for _, request := range largeUploads("new") {
		for piece, cut := range map[int]bool{4 << 10: false, 200: true} {
			inWorldWith(t, Options{Memory: leastMemory}, func(t *testing.T, w tightWorld) {
				if body, err := trickle(w.pipes.Dial(), request, piece); err != nil || strings.Contains(body, "problem") != cut {
					t.Errorf("%.50q, %d bytes a second: %s %v", request, piece, body, err)
				}
			})
		}
	}
}

func TestALongUploadYieldsToWaiters(t *testing.T) {
	inTightWorld(t, func(t *testing.T, w tightWorld) {
		go trickle(w.pipes.Dial(), largeUploads("new")[0], 4<<10)
		time.Sleep(5 * time.Second)
		if w.want(200, "GET", "/kv/b/k1", ""); w.stats().Waits == 0 {
			t.Error("the budget was not short")
		}
	})
}

// Socket buffers show the progress of a slow reader only in bursts.
func TestAReaderThatMovesInBurstsIsNotClosed(t *testing.T) {
	inTightWorld(t, func(t *testing.T, w tightWorld) {
		c := w.open(requestText("GET /kv/b/k0", "", ""))
		go w.do("GET", "/kv/b/k1", "")
		for range 4 {
			time.Sleep(10 * time.Second)
			if _, err := io.CopyN(io.Discard, c, 128<<10); err != nil || w.stats().Waiting == 0 {
				t.Errorf("%v: %+v", err, w.stats())
			}
		}
	})
}

func TestAnIdleNodeAnswersWholePages(t *testing.T) {
	inWorldWith(t, Options{Memory: leastMemory}, func(t *testing.T, w tightWorld) {
		for i := range MaxLimit {
			w.put(fmt.Sprint("/kv/shop/item", i), largeValue[:800])
		}
		for _, values := range []string{"false", "true"} {
			if n := strings.Count(w.want(200, "GET", "/kv/shop?limit=10000&values="+values, "").Body.String(), `"item`); n != MaxLimit {
				t.Errorf("values=%s: %d keys", values, n)
			}
		}
	})
}

func TestUploadsWithoutALengthStarveNoRead(t *testing.T) {
	inWorldWith(t, Options{Memory: 8 << 20}, func(t *testing.T, w tightWorld) {
		w.put("/kv/b/small", largeValue[:20<<10])
		var clients sync.WaitGroup
		end := time.Now().Add(30 * time.Second)
		for i := range 30 {
			clients.Go(func() {
				for time.Now().Before(end) {
					_, _ = trickle(w.pipes.Dial(), chunkedText(fmt.Sprintf("PUT /kv/b/%d?replace=true", i), largeValue), 200<<10)
				}
			})
		}
		time.Sleep(2500 * time.Millisecond)
		w.want(200, "GET", "/kv/b/small?timeout=100ms", "")
		w.want(200, "GET", "/kv/b/k0?timeout=30s", "")
		clients.Wait()
	})
}

// The write needs more than its bucket's share, so it needs the one claim that may exceed the budget.
func TestSlowBatchesLeaveTheOverdraftToWrites(t *testing.T) {
	inWorldWith(t, Options{Memory: 8 << 20}, func(t *testing.T, w tightWorld) {
		for range 30 {
			w.open(requestText("POST /batch", "", getLine("none")+largePutLine("new"))[:300<<10])
		}
		if w.put("/kv/shop/k?timeout=1s", largeValue); w.stats().Waiting == 0 {
			t.Error("the budget was not short")
		}
	})
}
