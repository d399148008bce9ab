package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// 64 clients increment one key through three nodes, in turn, and repeat each request until it is acknowledged. One node after
// the other is killed. The counter ends at the number of requests, and no request is refused for the state of the key.
func TestAHotCounterIsExactThroughKills(t *testing.T) {
	heavy(t)
	const clients, kills, between = 64, 6, 1000
	f := newFlock(t, 3)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	poll.Eventually(t, time.Minute, "all nodes know the bucket's type", func() error {
		status, body, err := try(t.Context(), "PUT", f.nodes[0].url("/buckets/views"), `{"type":"counter"}`)
		if err == nil && status != http.StatusOK {
			err = fmt.Errorf("%d %s", status, body)
		}
		return err
	})

	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer client.CloseIdleConnections()
	var acked, retries atomic.Int64
	var finished atomic.Bool
	var all sync.WaitGroup
	ctx, abort := context.WithCancel(t.Context())
	defer all.Wait()
	defer abort()
	for id := range clients {
		all.Go(func() {
			for n, node, open := 0, id, false; (open || !finished.Load()) && ctx.Err() == nil; node++ {
				switch status, body := increment(ctx, client, f.nodes[node%3], fmt.Sprintf("%d-%d", id, n)); {
				case status == http.StatusOK:
					acked.Add(1)
					n, open = n+1, false
					continue
				case status != 0 && status < 500:
					t.Errorf("an increment got %d %s", status, body)
					abort()
				}
				retries.Add(1)
				open = true
			}
		})
	}
	progress := func() {
		goal := acked.Load() + between
		poll.Eventually(t, 2*time.Minute, "the clients make progress", func() error {
			if n := acked.Load(); n < goal && ctx.Err() == nil {
				return fmt.Errorf("%d of %d increments", n, goal)
			}
			return nil
		})
	}
	for i := range kills {
		progress()
		p := f.nodes[i%3]
		f.signal(p, syscall.SIGKILL)
		if i%2 == 1 { // the others drop their receipts of its last requests meanwhile
			progress()
		}
		f.start(p)
		f.ready(f.nodes...)
	}
	progress()
	finished.Store(true)
	all.Wait()

	var count string
	poll.Eventually(t, time.Minute, "all replicas answer", func() error {
		status, body, err := try(t.Context(), "GET", f.nodes[0].url("/kv/views/home?r=all"), "")
		if count = strings.TrimSpace(body); err == nil && status != http.StatusOK {
			err = fmt.Errorf("%d %s", status, body)
		}
		return err
	})
	t.Logf("%d requests, %d retries, %d kills: the counter is %s", acked.Load(), retries.Load(), kills, count)
	if count != strconv.FormatInt(acked.Load(), 10) || retries.Load() == 0 {
		t.Error("want the number of requests, and some retries")
	}
}

// increment makes one attempt to add 1. The status is 0 if no answer came.
func increment(ctx context.Context, client *http.Client, p *process, idempotencyKey string) (status int, body string) {
	req, err := http.NewRequestWithContext(ctx, "POST", p.url("/kv/views/home?add=1"), nil)
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("Idempotency-Key", idempotencyKey)
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body) // the status tells the outcome
	return resp.StatusCode, string(b)
}
