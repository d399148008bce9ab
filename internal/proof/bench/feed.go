package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	idleFollowers = 1000
	missedChanges = 1000 // keys that a follower catches up on; the small bucket has no others
	delaySamples  = 50   // of each round
)

// The loads of --feed.
const (
	loadUnlogged     = "PUT, no log"
	loadLogged       = "PUT, with the log"
	loadCatchUpSmall = "catching up, small bucket"
	loadCatchUpLarge = "catching up, large bucket"
	loadNoFollowers  = "open loop, no followers"
	loadFollowers    = "open loop, idle followers"
)

// feedCosts is what following a bucket costs.
type feedCosts struct {
	Settings settings  `json:"settings"`
	Machine  machine   `json:"machine"`
	Runs     runs      `json:"runs"`
	Delays   []float64 `json:"delays_ms"` // from an acknowledgement to its event
}

// feedBench measures in the buckets bench, which has no log, and in large, small and idle.
type feedBench struct {
	*testCluster
	client *client.Client
	out    feedCosts
}

func measureFeed(ctx context.Context, w *testCluster) (_ results, err error) {
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	b := &feedBench{testCluster: w, out: feedCosts{Settings: w.settings, Machine: thisMachine()}}
	if b.client, err = client.New(w.server.urls[1:2], client.Options{}); err != nil {
		return nil, err
	}
	defer b.client.Close()
	for _, bucket := range []string{"large", "small", "idle"} {
		if _, err := b.client.Bucket(bucket).SetProperties(ctx, client.Properties{"conflict": "lww", "changes": "2h"}); err != nil {
			return nil, err
		}
	}
	if err := b.write(ctx, "large", w.settings.Keys); err != nil {
		return nil, err
	}
	for round := 1; round <= w.settings.Rounds; round++ {
		for _, step := range []func(context.Context, int) error{b.puts, b.catchingUp, b.delays, b.idleness} {
			if err := step(ctx, round); err != nil {
				return nil, fmt.Errorf("round %d: %w", round, err)
			}
		}
	}
	return &b.out, nil
}

func (b *feedBench) dialer(bucket string) loadgen.Dialer {
	target := b.server.target
	target.Bucket = bucket
	return target.Dialer()
}

// write writes the first keys of a bucket.
func (b *feedBench) write(ctx context.Context, bucket string, keys int) error {
	spec := b.closedLoop()
	spec.Keys = keys
	return loadgen.Preload(ctx, spec, b.dialer(bucket), new(atomic.Int64))
}

func (b *feedBench) run(ctx context.Context, round int, load string, spec loadgen.Spec, dial loadgen.Dialer) error {
	r, err := loadgen.Run(ctx, spec, dial, loadgen.Options{PIDs: b.cluster.pids()})
	if err != nil {
		return fmt.Errorf("%s: %w", load, err)
	}
	if r.Cut {
		return context.Cause(ctx)
	}
	m := measured(round, base, load, r)
	fmt.Fprintf(b.progress, "round %d  %-28s cpu %8.0f us  errors %d %v\n", round, load, m.CPU, m.Errors, r.Failures)
	b.out.Runs = append(b.out.Runs, m)
	return nil
}

// puts writes to a bucket without a log and to one with a log. The order changes with each round.
func (b *feedBench) puts(ctx context.Context, round int) error {
	spec := b.closedLoop()
	spec.Mix, spec.Seed = loadgen.Mix{loadgen.Put: 1}, uint64(round)
	loads := [2]struct{ name, bucket string }{{loadUnlogged, "bench"}, {loadLogged, "large"}}
	for i := range loads {
		l := loads[(round+i)%2]
		if err := b.run(ctx, round, l.name, spec, b.dialer(l.bucket)); err != nil {
			return err
		}
	}
	return nil
}

// feedPage is what the benchmark reads of a page.
type feedPage struct {
	Changes []struct{ Key string }
	Cursor  string
	More    bool
}

// openFeed asks the first node for changes.
func (b *feedBench) openFeed(ctx context.Context, target, accept string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, "GET", b.server.urls[0]+"/changes/"+target, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", accept)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return nil, fmt.Errorf("%s: %s", target, text)
	}
	return res.Body, nil
}

func (b *feedBench) page(ctx context.Context, bucket, cursor string) (p feedPage, err error) {
	body, err := b.openFeed(ctx, bucket+"?limit=1000&cursor="+cursor, "application/json")
	if err != nil {
		return p, err
	}
	defer body.Close()
	return p, json.NewDecoder(body).Decode(&p)
}

// catchUpConn catches up from the same cursor again and again.
type catchUpConn struct {
	*feedBench
	ctx            context.Context
	bucket, cursor string
}

// Do reads pages until one has no more. They must name all keys that have changed.
func (c *catchUpConn) Do(*loadgen.Op) loadgen.Answer {
	keys := map[string]bool{}
	for p := (feedPage{Cursor: c.cursor, More: true}); p.More; {
		var err error
		if p, err = c.page(c.ctx, c.bucket, p.Cursor); err != nil {
			return loadgen.Lost(err)
		}
		for _, e := range p.Changes {
			keys[e.Key] = true
		}
	}
	if len(keys) < missedChanges {
		return loadgen.Answer{Class: loadgen.Failed, Reason: "keys are missing"}
	}
	return loadgen.Answer{Reason: "200"}
}

// Close does nothing.
func (*catchUpConn) Close() {}

func (b *feedBench) catchingUp(ctx context.Context, round int) error {
	spec := b.closedLoop()
	spec.Connections, spec.Mix = 1, loadgen.Mix{loadgen.Put: 1} // the connection ignores the operation
	for _, l := range []struct{ name, bucket string }{{loadCatchUpSmall, "small"}, {loadCatchUpLarge, "large"}} {
		now, err := b.page(ctx, l.bucket, "now")
		if err != nil {
			return err
		}
		if err := b.write(ctx, l.bucket, missedChanges); err != nil {
			return err
		}
		conn := &catchUpConn{b, ctx, l.bucket, now.Cursor}
		if err := b.run(ctx, round, l.name, spec, func(context.Context, int) (loadgen.Conn, error) { return conn, nil }); err != nil {
			return err
		}
	}
	return nil
}

// stream opens a stream at the first node, and reads its first page. The stream ends with ctx.
func (b *feedBench) stream(ctx context.Context, bucket, prefix string) (*bufio.Scanner, error) {
	body, err := b.openFeed(ctx, bucket+"?cursor=now&prefix="+prefix, "text/event-stream")
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = body.Close() })
	lines := bufio.NewScanner(body)
	return lines, awaitLine(lines, `"cursor"`)
}

func awaitLine(lines *bufio.Scanner, text string) error {
	for lines.Scan() {
		if bytes.Contains(lines.Bytes(), []byte(text)) {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("a stream has ended before %s", text), lines.Err())
}

// delays writes keys through the second node, after pauses of up to 100 ms, and waits for the event of each.
func (b *feedBench) delays(ctx context.Context, round int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	lines, err := b.stream(ctx, "idle", "")
	for i := 0; i < delaySamples && err == nil; i++ {
		time.Sleep(rand.N(100 * time.Millisecond))
		key := fmt.Sprintf("%d-%d", round, i)
		if _, err := b.client.Bucket("idle").Put(ctx, key, []byte("news"), client.Write{}); err != nil {
			return err
		}
		acknowledged := time.Now()
		err = awaitLine(lines, `"key":"`+key+`","context"`)
		b.out.Delays = append(b.out.Delays, time.Since(acknowledged).Seconds()*1000)
	}
	return err
}

// idleness runs an open loop on a bucket without followers, and then with them. Each has its own prefix, so they share no work.
func (b *feedBench) idleness(ctx context.Context, round int) error {
	if err := b.run(ctx, round, loadNoFollowers, b.spec(), b.dialer("large")); err != nil {
		return err
	}
	var followers sync.WaitGroup
	defer followers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for i := range idleFollowers {
		lines, err := b.stream(ctx, "large", fmt.Sprint("nothing", i))
		if err != nil {
			return err
		}
		followers.Go(func() { cancel(awaitLine(lines, "a change")) })
		time.Sleep(5 * time.Millisecond) // an idle follower scans every 5 s, and these scans should be spread
	}
	return b.run(ctx, round, loadFollowers, b.spec(), b.dialer("large"))
}

func (c *feedCosts) markdown() string {
	var out strings.Builder
	s := c.Settings
	fmt.Fprintf(&out, "Measured on %v. Three processes, %d connections, %d keys, values of %d bytes; %s of %v after %v. "+
		"Median (least–most).\n\n", c.Machine, s.Connections, s.Keys, s.Value, s.inRounds(), s.Window, s.Warmup)
	out.WriteString(preliminary("other work", median(c.Runs.values("", func(m measurement) float64 { return m.Other }))))
	out.WriteString("| load | CPU of the servers, us per operation | relative to the row above | p50, ms | p99, ms | errors |\n")
	out.WriteString("| --- | --- | --- | --- | --- | --- |\n")
	loads := []string{loadUnlogged, loadLogged, loadCatchUpSmall, loadCatchUpLarge, loadNoFollowers, loadFollowers}
	for i, load := range loads {
		var ratios []float64
		if i%2 == 1 {
			ratios = c.Runs.values(load, cpuOf)
			for round, above := range c.Runs.values(loads[i-1], cpuOf) {
				ratios[round] /= above
			}
		}
		failed := 0.0
		for _, n := range c.Runs.values(load, func(m measurement) float64 { return float64(m.Errors) }) {
			failed += n
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %s | %.0f |\n", load, spread(c.Runs.values(load, cpuOf)), spread(ratios),
			spread(c.Runs.values(load, func(m measurement) float64 { return m.Lat.P50 / 1e3 })),
			spread(c.Runs.values(load, func(m measurement) float64 { return m.Lat.P99 / 1e3 })), failed)
	}
	fmt.Fprintf(&out, "\nOne operation of catching up reads %d changed keys. There are %d idle followers of the bucket that is written. "+
		"From an acknowledgement to its event, %d writes took %s ms in the median, and %s ms at most.\n",
		missedChanges, idleFollowers, len(c.Delays), number(median(c.Delays)), number(slices.Max(c.Delays)))
	return out.String()
}
