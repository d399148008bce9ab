package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// While a node is lost, each of a few keys gets a write at a fixed pace, whether earlier ones have ended or not. So no timeout of
// a client has a part in the result.
const (
	outageKeys   = 12
	outagePace   = 25 * time.Millisecond
	outageBefore = time.Second
	outageFor    = 5 * time.Second
)

// linearizable is a running cluster whose writes need a majority.
type linearizable struct {
	*server
	cluster *cluster
	dir     string
	// write returns the method, path and body that write a key.
	write func(key string) (method, path, body string)
	// load is a metric by which the busiest node is the one with the most.
	load string
	// counts says that the metric is a counter.
	counts bool
}

func strongDunlin(w *testCluster) *linearizable {
	return &linearizable{w.server, w.cluster, w.dir, func(key string) (string, string, string) {
		return "PUT", "/kv/" + strongBucket + "/" + key, "v"
	}, `dunlin_strong_phases_total{phase="accept"}`, true}
}

func linearizableEtcd(v *server, c *cluster, dir string) *linearizable {
	return &linearizable{v, c, dir, func(key string) (string, string, string) {
		return "POST", "/v3/kv/put", fmt.Sprintf(`{"key":%q,"value":"dg=="}`, base64.StdEncoding.EncodeToString([]byte(key)))
	}, "etcd_server_is_leader", false}
}

// outage is the longest time without a successful write, after the busiest node was lost.
type outage struct {
	Server string        `json:"server"`
	Fault  string        `json:"fault"`
	Any    time.Duration `json:"any_key_ns"`   // of all keys together
	Worst  time.Duration `json:"worst_key_ns"` // of a single key
}

var outageFaults = []struct {
	name   string
	signal syscall.Signal
}{{"killed", syscall.SIGKILL}, {"frozen", syscall.SIGSTOP}}

func (c *strongCosts) measureOutages(ctx context.Context, w *testCluster, servers []*linearizable) error {
	for range c.Settings.Rounds {
		for _, fault := range outageFaults {
			for _, l := range servers {
				o, err := l.lose(ctx, fault.signal)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", l.name, fault.name, err)
				}
				o.Server, o.Fault = l.name, fault.name
				c.Outages = append(c.Outages, o)
				fmt.Fprintf(w.progress, "%s, %s: no write for %v, none of one key for %v\n", l.name, fault.name, o.Any, o.Worst)
			}
		}
	}
	return nil
}

// lose sends the busiest node a signal while clients write through the others. Then it brings the node back.
func (l *linearizable) lose(ctx context.Context, signal syscall.Signal) (o outage, err error) {
	victim, err := l.busiest(ctx)
	if err != nil {
		return o, err
	}
	node := l.cluster.nodes[victim]
	sent := make(chan error, 1)
	time.AfterFunc(outageBefore, func() { sent <- node.Signal(signal) })
	o = longestGaps(l.writeAll(ctx, slices.Delete(slices.Clone(l.urls), victim, victim+1), outageBefore+outageFor), outageBefore, outageBefore+outageFor)
	if err := <-sent; err != nil {
		return o, err
	}
	if signal == syscall.SIGSTOP {
		return o, node.Signal(syscall.SIGCONT)
	}
	<-node.Done()
	return o, l.cluster.launch(l.server, l.dir, victim)
}

// busiest waits until all nodes serve, and returns the leader, or the node that conducts the most writes.
func (l *linearizable) busiest(ctx context.Context) (int, error) {
	for end := time.Now().Add(startTime); ; time.Sleep(100 * time.Millisecond) {
		err := l.ready(ctx)
		if err == nil {
			break
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return 0, errors.Join(err, ctx.Err())
		}
	}
	l.writeAll(ctx, l.urls, 2*time.Second) // the others notice a node that is back
	loads := make([]float64, len(l.urls))
	add := func(sign float64) error {
		for i := range loads {
			metrics, err := sumOf(ctx, l.urls[i:i+1])
			if err != nil {
				return err
			}
			loads[i] += sign * metrics[l.load]
		}
		return nil
	}
	if l.counts {
		if err := add(-1); err != nil {
			return 0, err
		}
		l.writeAll(ctx, l.urls, time.Second)
	}
	err := add(1)
	return slices.Index(loads, slices.Max(loads)), err
}

// writeAll writes the keys for a time. It returns for each key when writes succeeded, in order.
func (l *linearizable) writeAll(ctx context.Context, urls []string, length time.Duration) [][]time.Duration {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	defer client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	var mu sync.Mutex
	var writes sync.WaitGroup
	done, begin := make([][]time.Duration, outageKeys), time.Now()
	tick := time.NewTicker(outagePace / outageKeys)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		key := i % outageKeys
		writes.Go(func() {
			method, path, body := l.write(fmt.Sprint("outage-", key))
			if status, _, _ := send(ctx, client, method, urls[i/outageKeys%len(urls)]+path, body); status/100 == 2 {
				mu.Lock()
				defer mu.Unlock()
				done[key] = append(done[key], time.Since(begin))
			}
		})
		<-tick.C
	}
	writes.Wait()
	return done
}

// longestGaps looks at the successes between two moments. Both moments count as successes.
func longestGaps(keys [][]time.Duration, from, to time.Duration) (o outage) {
	gap := func(times []time.Duration) (longest time.Duration) {
		last := from
		for _, t := range times {
			if t > last && t < to {
				longest, last = max(longest, t-last), t
			}
		}
		return max(longest, to-last)
	}
	for _, times := range keys {
		o.Worst = max(o.Worst, gap(times))
	}
	all := slices.Concat(keys...)
	slices.Sort(all)
	o.Any = gap(all)
	return o
}

func send(ctx context.Context, client *http.Client, method, url, body string) (status int, answer []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	return resp.StatusCode, answer, err
}

func outageTable(all []outage) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\nThe longest time without a successful write, in ms, within %v after the busiest node is lost: etcd's leader, or the node of Dunlin "+
		"that conducts the most writes. Clients of the other two write each of %d keys every %v.\n\n", outageFor, outageKeys, outagePace)
	b.WriteString("| server | the node is | of any key | of the worst key |\n| --- | --- | --- | --- |\n")
	var rows []outage
	for _, o := range all {
		if row := (outage{Server: o.Server, Fault: o.Fault}); !slices.Contains(rows, row) {
			rows = append(rows, row)
		}
	}
	for _, row := range rows {
		same := slices.DeleteFunc(slices.Clone(all), func(o outage) bool { return o.Server != row.Server || o.Fault != row.Fault })
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", row.Server, row.Fault,
			spread(over(same, func(o outage) float64 { return 1e3 * o.Any.Seconds() })), spread(over(same, func(o outage) float64 { return 1e3 * o.Worst.Seconds() })))
	}
	return b.String()
}
