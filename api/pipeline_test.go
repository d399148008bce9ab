package api

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Many small writes of a batch are under way at once, so that they share frames and commits. Operations that may hold much memory are few.
func TestBatchConcurrency(t *testing.T) {
	const lines = batchWindow + 20
	for _, c := range []struct {
		name, query, fields string
		want                int
	}{
		{"small writes", "", `"op":"put","value":"v"`, batchWindow},
		{"large writes", "", `"op":"put","value":"` + strings.Repeat("v", heaviest*weightBytes) + `"`, 16},
		{"writes that return values", "?returnbody=true", `"op":"put","value":"v"`, 16},
		{"reads", "", `"op":"get"`, 16},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, Options{})
				var entered atomic.Int64
				release := make(chan struct{})
				w.kv.block = func(context.Context) { entered.Add(1); <-release }
				var body strings.Builder
				for i := range lines {
					fmt.Fprintf(&body, `{%s,"bucket":"b","key":"k%d"}`+"\n", c.fields, i)
				}
				rec := httptest.NewRecorder()
				go w.handler.ServeHTTP(rec, httptest.NewRequest("POST", "/batch"+c.query, strings.NewReader(body.String())))
				time.Sleep(100 * time.Millisecond) // an idle node widens its turns
				if n := int(entered.Load()); n != c.want {
					t.Errorf("%d operations at once, want %d", n, c.want)
				}
				close(release)
				synctest.Wait()
				if n := strings.Count(rec.Body.String(), "\n"); n != lines || w.flight() != 0 {
					t.Errorf("%d results of %d, %d slots still taken", n, lines, w.flight())
				}
			})
		})
	}
}

// An import sends several batches at once. Together they leave most slots to other clients.
func TestManyBatchesLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches = 8
		w := newWorld(t, Options{})
		release := make(chan struct{})
		w.kv.block = func(context.Context) { <-release }
		for b := range batches {
			var body strings.Builder
			for i := range batchWindow {
				fmt.Fprintf(&body, `{"op":"put","value":"v","bucket":"b","key":"k%d-%d"}`+"\n", b, i)
			}
			go w.handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/batch", strings.NewReader(body.String())))
			synctest.Wait()
		}
		if n := int(w.flight()); n < crowded || n > crowded+batches*(1+batchWindow/heaviest) {
			t.Errorf("%d slots are taken", n)
		}
		close(release)
		synctest.Wait()
	})
}
