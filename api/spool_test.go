package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sendsFirst is a client that takes no byte of the answer before it has sent the whole request.
type sendsFirst struct {
	*httptest.ResponseRecorder
	request io.Reader
	sent    chan struct{}
	early   bool // the answer began before that
}

func (c *sendsFirst) Read(p []byte) (int, error) {
	n, err := c.request.Read(p)
	if err != nil {
		close(c.sent)
	}
	return n, err
}

func (c *sendsFirst) Write(b []byte) (int, error) {
	select {
	case <-c.sent:
	default:
		c.early = true
		<-c.sent
	}
	return c.ResponseRecorder.Write(b)
}

// putsOf returns a batch that writes n keys.
func putsOf(n int) string {
	var body strings.Builder
	for i := range n {
		fmt.Fprintf(&body, `{"op":"put","bucket":"b","key":"k%d","value":"%0200d"}`+"\n", i, i)
	}
	return body.String()
}

func (w *world) sendFirst(body string, withLength bool) *sendsFirst {
	c := &sendsFirst{ResponseRecorder: httptest.NewRecorder(), request: strings.NewReader(body), sent: make(chan struct{})}
	r := httptest.NewRequest("POST", "/batch", c)
	if withLength {
		r.ContentLength = int64(len(body))
	}
	w.handler.ServeHTTP(c, r)
	if held := w.handler.api.spooled.Load(); held != 0 {
		w.t.Errorf("%d bytes count as held after the batch", held)
	}
	return c
}

func TestABatchHoldsResultsForAClientThatSendsFirst(t *testing.T) {
	for _, withLength := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := newWorld(t, Options{}).sendFirst(putsOf(3000), withLength)
			if n := strings.Count(c.Body.String(), `"status":204`); n != 3000 || time.Since(start) > 0 {
				t.Errorf("with length %t: %d results after %s", withLength, n, time.Since(start))
			}
			if withLength && c.early {
				t.Error("the answer began before the request had arrived, which stops nginx")
			}
		})
	}
}

func TestABatchEndsWhenItCanHoldNoMoreResults(t *testing.T) {
	const maxHeldByNode = 256 << 20
	for _, ofOthers := range []int64{0, maxHeldByNode} {
		synctest.Test(t, func(t *testing.T) {
			w, start := newWorld(t, Options{MaxHeld: max(100<<10, int(ofOthers)), Memory: 3 * maxHeldByNode}), time.Now()
			w.handler.api.spooled.Add(ofOthers)
			time.AfterFunc(spoolPatience/2, func() { w.handler.api.spooled.Add(-ofOthers) })
			results := bytes.Split(bytes.TrimSpace(w.sendFirst(putsOf(5000), true).Body.Bytes()), []byte("\n"))
			var last resultDoc
			if err := json.Unmarshal(results[len(results)-1], &last); err != nil {
				t.Fatal(err)
			}
			if ofOthers > 0 { // room came back while the batch waited
				if len(results) != 5000 || time.Since(start) == 0 {
					t.Errorf("with a full node: %d results after %s", len(results), time.Since(start))
				}
				return
			}
			if last.Status != 413 || last.Problem.Outcome != "none" || w.kv.written() != len(results)-1 || time.Since(start) != spoolPatience {
				t.Errorf("%d writes and %d results after %s; the last: %+v", w.kv.written(), len(results), time.Since(start), last)
			}
		})
	}
}

func TestABatchHasNoBoundForAClientThatReads(t *testing.T) {
	w := newWorld(t, Options{MaxHeld: 1})
	if got := w.batch("/batch", putsOf(3000)); len(got) != 3000 || got[2999].Status != http.StatusNoContent {
		t.Errorf("%d results", len(got))
	}
}
