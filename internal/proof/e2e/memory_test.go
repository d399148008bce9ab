package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/limits/budget"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

const (
	crowdSize   = 1000
	crowdMemory = 512 << 20
	crowdTime   = 12 * time.Second
	crowdKeys   = 20
)

// crowdRequest is what one client of a crowd sends again and again. A # in the path stands for the number of a key.
type crowdRequest struct {
	method, path, body string
	header             []string // name, value
	chunked            bool
}

// crowdMixes returns the requests of each mix. The mix "all" has those of all others.
func crowdMixes(value string) map[string][]crowdRequest {
	var gets, puts, elements strings.Builder
	for i := range crowdKeys {
		fmt.Fprintf(&gets, `{"op":"get","bucket":"files","key":"k%d"}`+"\n", i)
	}
	for i := range 3 {
		fmt.Fprintf(&puts, `{"op":"put","bucket":"uploads","key":"k%d","value":"%s"}`+"\n", i, strings.Repeat("v", len(value)))
	}
	for i := range 10_000 {
		fmt.Fprintf(&elements, `,"%d"`, i)
	}
	mixes := map[string][]crowdRequest{
		"reads": {
			{method: "GET", path: "/kv/files/k#"},
			{method: "GET", path: "/kv/strong/k#"},
			{method: "GET", path: "/kv/odd/siblings"},
			{method: "GET", path: "/kv/odd/siblings", header: []string{"Accept", "application/json"}},
		},
		"uploads": {
			{method: "PUT", path: "/kv/uploads/k#", body: value},
			{method: "PUT", path: "/kv/uploads/k#?returnbody=true", body: value, chunked: true},
			{method: "PUT", path: "/kv/strong/k#", body: value},
			{method: "PUT", path: "/kv/sets/k#?returnbody=true", body: "[" + elements.String()[1:] + "]"},
		},
		"batches": {
			{method: "POST", path: "/batch", body: gets.String()},
			{method: "POST", path: "/batch?returnbody=true", body: puts.String()},
		},
		"pages": {
			{method: "GET", path: "/kv/files?values=true"},
			{method: "GET", path: "/changes/files"},
			{method: "GET", path: "/changes/files", header: []string{"Accept", "text/event-stream"}},
		},
		"waits": {
			{method: "GET", path: "/kv/files/late?wait=1m", header: []string{"Accept", "application/vnd.dunlin.object+json"}},
			{method: "GET", path: "/kv/files/k#?wait=1m", header: []string{"If-None-Match", "*"}},
			{method: "GET", path: "/changes/files?cursor=now", header: []string{"Accept", "text/event-stream"}},
		},
	}
	for _, name := range []string{"reads", "uploads", "batches", "pages", "waits"} {
		mixes["all"] = append(mixes["all"], mixes[name]...)
	}
	return mixes
}

// stalledBody sends nothing until its context ends.
type stalledBody struct{ ctx context.Context }

func (b stalledBody) Read([]byte) (int, error) {
	<-b.ctx.Done()
	return 0, b.ctx.Err()
}

// send makes the request once, and reports whether it got a whole answer. A client that stalls stops before the end of a large body,
// or else reads no answer.
func (c crowdRequest) send(ctx context.Context, client *http.Client, url string, stalls bool) bool {
	var body io.Reader = strings.NewReader(c.body)
	if stalls && len(c.body) > 500_000 {
		body = io.MultiReader(io.LimitReader(body, int64(len(c.body)-100)), stalledBody{ctx})
	}
	req, err := http.NewRequestWithContext(ctx, c.method, url, body)
	if err != nil {
		panic(err)
	}
	if req.ContentLength = int64(len(c.body)); c.chunked {
		req.ContentLength = -1
	}
	if c.header != nil {
		req.Header.Set(c.header[0], c.header[1])
	}
	res, err := client.Do(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	if stalls {
		<-ctx.Done()
	}
	_, err = io.Copy(io.Discard, res.Body)
	return err == nil && res.StatusCode < 400
}

// crowded is a cluster whose nodes have crowdMemory each.
type crowded struct {
	*flock
	keys   *apitest.Keys
	secure []string // the HTTPS address of each node
	groups []string // the directory of each node's control group
}

func newCrowded(t *testing.T, nodes int) *crowded {
	c := &crowded{keys: apitest.NewKeys(t)}
	for i := range nodes {
		procs, err := memoryGroup(t, fmt.Sprint("crowd", i), crowdMemory)
		need(t, "cgroup", err)
		c.groups = append(c.groups, filepath.Dir(procs))
		// Version 1 counts the buffers of sockets apart, and only if they have a limit. Version 2 has no such file.
		_ = os.WriteFile(filepath.Join(c.groups[i], "memory.kmem.tcp.limit_in_bytes"), []byte("8G"), 0o644)
	}
	c.flock = newFlock(t, nodes)
	for i, port := range freePorts(t, nodes) {
		p := c.nodes[i]
		c.secure = append(c.secure, fmt.Sprint("127.0.0.1:", port))
		n := fleet.Node{Name: p.name, Log: c.log.Name(), Program: "/bin/sh", Env: p.env, Args: []string{
			"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, c.groups[i], binary, "serve", "--stop-with-stdin",
			"--https", c.secure[i], "--tls-cert", c.keys.File("node.crt"), "--tls-key", c.keys.File("node.key"),
		}}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		p.Process = n.Process
	}
	c.ready(c.nodes...)
	return c
}

func (c *crowded) fill(value string) {
	put := func(path, body string) {
		poll.Eventually(c.t, time.Minute, "PUT "+path, func() error {
			status, answer, err := try(c.t.Context(), "PUT", c.nodes[0].url(path), body)
			if err == nil && status >= 300 {
				err = fmt.Errorf("%d %s", status, answer)
			}
			return err
		})
	}
	put("/buckets/files", `{"changes":"2h"}`)
	put("/buckets/uploads", `{"conflict":"lww"}`)
	put("/buckets/sets", `{"type":"set"}`)
	put("/buckets/strong", `{"consistency":"strong"}`)
	for i := range crowdKeys {
		put(fmt.Sprint("/kv/files/k", i), value)
		put(fmt.Sprint("/kv/strong/k", i), value)
	}
	for range 8 {
		put("/kv/odd/siblings", strings.Repeat("\x00", len(value))) // JSON has six bytes for each
	}
	put("/kv/odd/small", "tea")
}

// press runs the crowd until ctx ends, and returns the number of whole answers. One client of five uses HTTP/2.
func (c *crowded) press(ctx context.Context, mix []crowdRequest, stalling bool) int64 {
	var clients sync.WaitGroup
	var whole atomic.Int64
	for i := range crowdSize {
		request, turn := mix[i%len(mix)], i/len(mix)
		node := turn % len(c.nodes)
		client, base := &http.Client{Transport: &http.Transport{}}, c.nodes[node].url("")
		if turn%5 == 0 {
			client, base = c.keys.Caller(2, func() (net.Conn, error) { return net.Dial("tcp", c.secure[node]) }).Client, "https://localhost"
		}
		url := base + strings.Replace(request.path, "#", strconv.Itoa(turn%crowdKeys), 1)
		clients.Go(func() {
			defer client.CloseIdleConnections()
			for range 20 {
				if request.send(ctx, client, url, stalling && turn%4 != 0) {
					whole.Add(1)
				}
			}
		})
	}
	clients.Wait()
	return whole.Load()
}

// figureIn returns the number that follows a prefix at the beginning of a line, or 0.
func figureIn(text, prefix string) (n float64) {
	if m := regexp.MustCompile(`(?m)^` + prefix + `\s*(\d\S*)`).FindStringSubmatch(text); m != nil {
		n, _ = strconv.ParseFloat(m[1], 64)
	}
	return n
}

// checkNode checks that a node lives and has all of its budget back.
func (c *crowded) checkNode(i int) {
	p := c.nodes[i]
	var metrics string
	poll.Eventually(c.t, time.Minute, "the budget is free", func() (err error) {
		if !p.Running() {
			c.t.Fatalf("%s has ended: %s", p.name, p.Words())
		}
		_, metrics, err = try(c.t.Context(), "GET", p.url("/metrics"), "")
		if used := figureIn(metrics, "dunlin_http_memory_used_bytes"); used > 0 {
			return fmt.Errorf("%s uses %.0f bytes", p.name, used)
		}
		return err
	})
	read := func(path ...string) string {
		b, _ := os.ReadFile(filepath.Join(path...)) // only for the log
		return strings.TrimSpace(string(b))
	}
	c.t.Logf("%s: peak %.0f MiB, sockets %.0f MiB, %.0f waits, %.0f closed", p.name,
		figureIn(read("/proc", read(c.groups[i], "cgroup.procs"), "status"), "VmHWM:")/(1<<10),
		figureIn(read(c.groups[i], "memory.kmem.tcp.max_usage_in_bytes"), "")/(1<<20),
		figureIn(metrics, "dunlin_http_memory_waits_total"), figureIn(metrics, "dunlin_http_stalled_closed_total"))
}

// No crowd of clients with large requests gets a node killed, and small requests are answered beside it.
func TestCrowdsInSmallContainers(t *testing.T) {
	heavy(t)
	value := strings.Repeat("\xff", 1_000_000) // no text, so JSON has it in base64
	mixes := crowdMixes(value)
	for _, run := range []struct {
		mix   string
		nodes int
	}{{"reads", 1}, {"uploads", 1}, {"batches", 1}, {"pages", 1}, {"waits", 1}, {"all", 1}, {"uploads", 3}, {"all", 3}} {
		for _, pace := range []string{"fast", "stalled"} {
			t.Run(fmt.Sprintf("%s-%d-%s", run.mix, run.nodes, pace), func(t *testing.T) {
				c := newCrowded(t, run.nodes)
				c.fill(value)
				lasts := crowdTime
				if pace == "stalled" {
					lasts += budget.Patience / 2 // so that the node closes clients, and serves the next ones
				}
				ctx, cancel := context.WithTimeout(t.Context(), lasts)
				defer cancel()
				var load sync.WaitGroup
				load.Go(func() { t.Logf("%d whole answers", c.press(ctx, mixes[run.mix], pace == "stalled")) })
				for step, tick := 0, time.Tick(crowdTime/6); ctx.Err() == nil && !t.Failed(); step++ {
					if <-tick; step == 1 { // this ends the waits at once
						late := crowdRequest{method: "PUT", body: value}
						load.Go(func() { late.send(ctx, http.DefaultClient, c.nodes[0].url("/kv/files/late"), false) })
					}
					for _, path := range []string{"/livez", "/kv/odd/small?r=1"} {
						if status, body, err := try(t.Context(), "GET", c.nodes[0].url(path), ""); status != 200 {
							t.Errorf("GET %s: %d %s %v", path, status, body, err)
						}
					}
				}
				load.Wait()
				for i := range c.nodes {
					c.checkNode(i)
				}
			})
		}
	}
}
