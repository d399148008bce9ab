package matrix

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// goClient stands for the command in the rows that call package client.
const goClient = "Go client"

const (
	workers     = 3
	laterRounds = 10 // of each worker, after the fault has begun
	roundPause  = 400 * time.Millisecond
)

// loadWithClient makes workers share one client with default options. It calls meetFault once all of them are at work. No call may fail, each
// change must count once, and no key may get a sibling.
func loadWithClient(x *cell, prefix string, meetFault func()) {
	c := connect(x.T, client.Options{}, x.urls...)
	var (
		working, ended sync.WaitGroup
		faulted        atomic.Bool
		rounds         [workers]int
	)
	key := func(worker int) string { return fmt.Sprint(prefix, "-", worker) }
	working.Add(workers)
	for w := range workers {
		ended.Go(func() {
			atWork := sync.OnceFunc(working.Done)
			defer atWork()
			for later := 0; later < laterRounds; <-time.After(roundPause) {
				if faulted.Load() {
					later++
				}
				rounds[w]++
				if err := round(x.Context(), c, key(w), rounds[w]); err != nil {
					x.Errorf("round %d of %s: %v", rounds[w], key(w), err)
					return
				}
				atWork()
			}
		})
	}
	working.Wait()
	meetFault()
	faulted.Store(true)
	ended.Wait()
	if x.Failed() {
		return
	}
	for w, n := range rounds {
		for _, bucket := range []string{"plain", "counter", "strong"} {
			x.holds(bucket, key(w), strconv.Itoa(n))
		}
	}
}

// round raises a key from n-1 to n in a plain, a typed and a strong bucket, and reads the first two back.
func round(ctx context.Context, c *client.Client, key string, n int) error {
	ctx, cancel := context.WithTimeout(ctx, *patience)
	defer cancel()
	want := strconv.Itoa(n)
	if _, err := c.Bucket("plain").Put(ctx, key, []byte(want), client.Write{Replace: true}); err != nil {
		return fmt.Errorf("put: %w", err)
	}
	o, err := c.Bucket("plain").Get(ctx, key, client.Read{})
	if err != nil {
		return fmt.Errorf("get: %w", err)
	}
	if value, err := o.Value(); err != nil || string(value) != want {
		return fmt.Errorf("get: %q, %v", value, err)
	}
	if _, _, err := c.Bucket("counter").Add(ctx, key, 1, client.Write{}); err != nil {
		return fmt.Errorf("add to a counter: %w", err)
	}
	if sum, err := c.Bucket("counter").Count(ctx, key, client.Read{}); err != nil || sum != int64(n) {
		return fmt.Errorf("count: %d, %v", sum, err)
	}
	if sum, _, err := c.Bucket("strong").Add(ctx, key, 1, client.Write{}); err != nil || sum != int64(n) {
		return fmt.Errorf("add to a strong key: %d, %v", sum, err)
	}
	return nil
}
