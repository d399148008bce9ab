package api

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// stalledClient takes no byte of its answer until resume is closed.
type stalledClient struct {
	*httptest.ResponseRecorder
	resume chan struct{}
}

func (c stalledClient) Write(b []byte) (int, error) {
	<-c.resume
	return c.ResponseRecorder.Write(b)
}

// stall sends a request whose client does not read. finish lets it read, and returns the answer.
func (w *world) stall(method, target, body string) (finish func() string) {
	c, done := stalledClient{httptest.NewRecorder(), make(chan struct{})}, make(chan struct{})
	go func() {
		defer close(done)
		w.handler.ServeHTTP(c, httptest.NewRequest(method, target, strings.NewReader(body)))
	}()
	synctest.Wait()
	return func() string {
		close(c.resume)
		<-done
		return c.Body.String()
	}
}

func TestWaitersThatDoNotReadHoldUpNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := followedWorld(t, Options{MaxInFlight: 1})
		poll := "/changes/b?wait=30s&cursor=" + pageOf(t, w.want(200, "GET", "/changes/b?cursor=now", "").Body.String()).Cursor
		w.openStream(t, "/changes/b?cursor=now") // nobody reads it
		synctest.Wait()
		defer w.stall("GET", poll, "")()
		defer w.stall("GET", "/kv/b/a?wait=30s", "")()
		w.put("/kv/b/a", "tea")
		w.logKey("a")
		time.Sleep(10 * time.Second)

		answered := make(chan int, 1)
		go func() { answered <- w.do("GET", "/kv/b/absent?wait=1s", "").Code }()
		select {
		case <-answered:
		case <-time.After(2 * time.Second):
			t.Fatal("a waiter gets no answer while other clients do not read")
		}
	})
}

// The group hands the gets of "odd" keys back. They then wait until the client has taken earlier results.
func TestABatchThatIsNotReadHoldsOneSlot(t *testing.T) {
	const get, put = `{"op":"get","bucket":"b","key":"%s%d"}` + "\n", `{"op":"put","value":"v","bucket":"b","key":"odd%d"}` + "\n"
	for _, puts := range []int{0, 8} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, Options{})
			var body strings.Builder
			for i := range 4 {
				w.put(fmt.Sprint("/kv/b/large", i), strings.Repeat("v", 2*spoolChunk))
				fmt.Fprintf(&body, get, "large", i)
			}
			for i := range 60 {
				fmt.Fprintf(&body, get, "odd", i)
			}
			for range puts {
				fmt.Fprintf(&body, put, 59)
			}
			finish := w.stall("POST", "/batch", body.String())
			time.Sleep(time.Second)
			if w.flight() != 1 {
				t.Errorf("with %d puts, the batch holds %d slots", puts, w.flight())
			}
			if n := strings.Count(finish(), "\n"); n != 64+puts || w.flight() != 0 {
				t.Errorf("%d results, and %d slots are still taken", n, w.flight())
			}
		})
	}
}
