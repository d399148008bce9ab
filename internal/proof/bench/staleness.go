package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

const (
	// What the other nodes ask of the last one arrives so late.
	leastDelay, mostDelay = 5 * time.Millisecond, 20 * time.Millisecond
	// sampledBefore is how many writes the nodes have measured before the first round, in about a minute.
	sampledBefore = 300
	tryClients    = 8
	mostAsked     = 100 // times that a node predicts for in one answer
)

// staleReads are reads that missed a write, beside what the cluster predicted.
type staleReads struct {
	Settings settings     `json:"settings"`
	Machine  machine      `json:"machine"`
	Version  string       `json:"version"`
	Writes   int          `json:"writes"` // that the last prediction went by
	Points   []stalePoint `json:"points"`
}

// stalePoint is a choice of R and W, and how long clients wait between the answer to a write and their read.
type stalePoint struct {
	R        int     `json:"r"`
	W        int     `json:"w"`
	Wait     float64 `json:"wait_ms"`
	Tries    int     `json:"tries"`
	Missed   int     `json:"missed"`
	Expected float64 `json:"expected"` // tries that miss the write, by the prediction
}

func (p stalePoint) always() bool       { return p.R+p.W > nodes }
func (p stalePoint) seen() float64      { return 100 * float64(p.Missed) / float64(p.Tries) }
func (p stalePoint) predicted() float64 { return 100 * p.Expected / float64(p.Tries) }

// chance is by how many points the share that was seen is off by chance: by less in 95 of 100 cases.
func (p stalePoint) chance() float64 {
	tries := float64(p.Tries) + 4 // with these four, of which two miss, it is right for small shares, too
	share := (float64(p.Missed) + 2) / tries
	return 196 * math.Sqrt(share*(1-share)/tries)
}

func stalePoints() (out []stalePoint) {
	for _, q := range [][2]int{{1, 1}, {1, 2}, {2, 1}} {
		for _, wait := range []float64{0, 1, 2, 5, 10, 20, 50} {
			out = append(out, stalePoint{R: q[0], W: q[1], Wait: wait})
		}
	}
	return append(out, stalePoint{R: 1, W: 3}, stalePoint{R: 2, W: 2}, stalePoint{R: 3, W: 1})
}

func measureStaleness(ctx context.Context, w *testCluster) (results, error) {
	link, err := w.slowLast()
	if err != nil {
		return nil, err
	}
	defer link.Close()
	if err := w.launch(ctx); err != nil {
		return nil, err
	}
	c, err := client.New(w.server.urls[:1], client.Options{Tries: 1})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	out := &staleReads{Settings: w.settings, Machine: thisMachine(), Version: w.server.version, Points: stalePoints()}
	for out.Writes < sampledBefore {
		if _, err := w.tries(ctx, out.Points, 10*time.Second); err != nil {
			return nil, err
		}
		doc, err := c.Staleness(ctx, nodes, "")
		if err != nil {
			return nil, err
		}
		out.Writes = doc.Writes
		fmt.Fprintf(w.progress, "before: %d writes are sampled\n", out.Writes)
	}
	for range w.settings.Rounds {
		tries, err := w.tries(ctx, out.Points, w.settings.Window)
		if err != nil {
			return nil, err
		}
		if err := out.compare(ctx, c, tries); err != nil {
			return nil, err
		}
		mean, most := out.off()
		fmt.Fprintf(w.progress, "%d more reads: the prediction is off by %.2f points on average, %.2f at most\n", len(tries), mean, most)
	}
	return out, nil
}

// slowLast puts a slow link between the last node and the others, which ask it there. Its clients do not use the link.
func (w *testCluster) slowLast() (*slowLink, error) {
	ports, err := fleet.FreePorts("127.0.0.1", 1)
	if err != nil {
		return nil, err
	}
	// A node tells the others the port at which it listens, and the host that it advertises: 127.0.0.1.
	own := fmt.Sprintf("%s:%d", fleet.Loopback(), ports[0])
	w.server.set(func(node int) []string {
		if node < nodes-1 {
			return nil
		}
		return []string{"DUNLIN_RPC=" + own}
	})
	return openSlowLink(fmt.Sprintf("127.0.0.1:%d", ports[0]), own, leastDelay, mostDelay)
}

// staleTry is a write, and a read some time after its answer.
type staleTry struct {
	point  int
	waited time.Duration
	took   time.Duration // the read
	missed bool
}

// tries has some clients try all points, in any order, again and again.
func (w *testCluster) tries(ctx context.Context, points []stalePoint, during time.Duration) (all []staleTry, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var mu sync.Mutex
	var clients sync.WaitGroup
	end := time.Now().Add(during)
	for range tryClients {
		clients.Go(func() {
			c := &http.Client{Transport: &http.Transport{}, Timeout: opTime}
			defer c.CloseIdleConnections()
			for time.Now().Before(end) && ctx.Err() == nil {
				for _, i := range rand.Perm(len(points)) {
					t, err := w.try(ctx, c, points[i])
					if err != nil {
						cancel(err)
						return
					}
					t.point = i
					mu.Lock()
					all = append(all, t)
					mu.Unlock()
				}
			}
		})
	}
	clients.Wait()
	return all, context.Cause(ctx)
}

// try writes a new key at any node, and reads it at any node.
func (w *testCluster) try(ctx context.Context, c *http.Client, p stalePoint) (t staleTry, err error) {
	key := fmt.Sprintf("/kv/staleness/%016x", rand.Uint64())
	put, get := w.server.urls[rand.IntN(nodes)]+key, w.server.urls[rand.IntN(nodes)]+key
	if _, err := exchange(ctx, c, http.MethodPut, fmt.Sprintf("%s?w=%d", put, p.W)); err != nil {
		return t, err
	}
	answered := time.Now()
	if p.Wait > 0 {
		doze(time.Duration(p.Wait * float64(time.Millisecond)))
	}
	asked := time.Now()
	t.missed, err = exchange(ctx, c, http.MethodGet, fmt.Sprintf("%s?r=%d", get, p.R))
	t.waited, t.took = asked.Sub(answered), time.Since(asked)
	return t, err
}

// exchange sends a request, and tells whether there is no such key.
func exchange(ctx context.Context, c *http.Client, method, url string) (missing bool, err error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader("x"))
	if err != nil {
		return false, err
	}
	if method == http.MethodGet {
		req.Body, req.ContentLength = nil, 0
	}
	res, err := c.Do(req)
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	missing = res.StatusCode == http.StatusNotFound
	if err == nil && res.StatusCode >= 300 && !missing {
		err = fmt.Errorf("%s %s: %s: %s", method, url, res.Status, text)
	}
	return missing, err
}

// compare counts the tries, and asks the cluster how many of them it expects to miss their write.
func (s *staleReads) compare(ctx context.Context, c *client.Client, tries []staleTry) error {
	var took []float64
	for _, t := range tries {
		if s.Points[t.point].R == 1 {
			took = append(took, t.took.Seconds()*1e3)
		}
	}
	way := median(took) // predicted is for the time from when an answer leaves a node until a request comes to one
	times := make([][]float64, len(s.Points))
	for _, t := range tries {
		p := &s.Points[t.point]
		p.Tries++
		if t.missed {
			p.Missed++
		}
		times[t.point] = append(times[t.point], t.waited.Seconds()*1e3+way)
	}
	for i := range s.Points {
		p := &s.Points[i]
		if p.always() {
			continue
		}
		some := times[i][:min(len(times[i]), mostAsked)]
		doc, err := c.Staleness(ctx, nodes, "", some...)
		if err != nil {
			return err
		}
		s.Writes = doc.Writes
		for _, choice := range doc.Choices {
			if choice.R != p.R || choice.W != p.W {
				continue
			}
			for _, share := range choice.Stale {
				p.Expected += share * float64(len(times[i])) / float64(len(some))
			}
		}
	}
	return nil
}

// off is by how many points the prediction was off from 1 ms on.
func (s *staleReads) off() (mean, most float64) {
	var all []float64
	for _, p := range s.Points {
		if !p.always() && p.Wait >= 1 {
			all = append(all, math.Abs(p.seen()-p.predicted()))
		}
	}
	for _, x := range all {
		mean += x / float64(len(all))
	}
	return mean, slices.Max(all)
}

func (s *staleReads) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Measured on %v. Three nodes; requests of the others reach the third one %v to %v late. Clients write a new key at any node, wait, and read it at any node.\n\n", s.Machine, leastDelay, mostDelay)
	b.WriteString("| R | W | waited, ms | missed the write, % | predicted | difference |\n| --- | --- | --- | --- | --- | --- |\n")
	always, missed, least := 0, 0, math.MaxInt
	for _, p := range s.Points {
		if p.always() {
			always, missed = always+p.Tries, missed+p.Missed
			continue
		}
		least = min(least, p.Tries)
		fmt.Fprintf(&b, "| %d | %d | %v | %.1f ± %.1f | %.1f | %.1f |\n", p.R, p.W, p.Wait, p.seen(), p.chance(), p.predicted(), math.Abs(p.predicted()-p.seen()))
	}
	mean, most := s.off()
	fmt.Fprintf(&b, "\nFrom 1 ms on, the prediction is off by %.2f points on average, and by %.2f at most. It used %d writes. ", mean, most, s.Writes)
	fmt.Fprintf(&b, "Each line has at least %d reads; ± is the 95 %% confidence interval.\n\n", least)
	fmt.Fprintf(&b, "Of %d reads with R + W = 4 right after the answer, %d missed the write.\n", always, missed)
	return b.String()
}
