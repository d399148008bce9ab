package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const strongBucket = "strong"

// The loads that the others are compared with.
const (
	loadQuorumPut = "PUT `w=2`"
	loadQuorumGet = "GET `r=2`"
)

// strongCosts is what a strong bucket costs, and what the loss of a node costs its clients.
type strongCosts struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Versions []string `json:"versions"`
	Runs     runs     `json:"runs"`
	Outages  []outage `json:"outages"`
}

// strongLoad is one row of the table of costs.
type strongLoad struct {
	name string
	kind loadgen.Kind
	on   *linearizable
	dial loadgen.Dialer
}

// measureStrong measures a strong bucket beside a plain one of the same nodes and, if it is installed, beside etcd.
func measureStrong(ctx context.Context, w *testCluster) (results, error) {
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	s := w.settings
	out := &strongCosts{Settings: s, Machine: thisMachine(), Versions: []string{base + ": " + w.server.version}}
	ours, target := strongDunlin(w), w.server.target
	if err := makeStrong(ctx, w.server.urls); err != nil {
		return nil, err
	}
	target.Bucket, target.Write, target.Read = strongBucket, url.Values{}, url.Values{}
	plain, strong := w.server.target.Dialer(), target.Dialer()
	servers, fill := []*linearizable{ours}, []loadgen.Dialer{strong}
	loads := []strongLoad{
		{loadQuorumPut, loadgen.Put, ours, plain}, {"strong PUT", loadgen.Put, ours, strong},
		{loadQuorumGet, loadgen.Get, ours, plain}, {"strong GET", loadgen.Get, ours, strong},
	}
	switch v, err := etcd(ctx, s, "WAL synced for each batch"); {
	case errors.Is(err, exec.ErrNotFound):
		fmt.Fprintf(w.progress, "etcd is left out: %v\n", err)
	case err != nil:
		return nil, err
	default:
		v.name = "etcd"
		dir := filepath.Join(s.data, v.name)
		c, err := startCluster(ctx, v, dir)
		if err != nil {
			return nil, fmt.Errorf("etcd: %w", err)
		}
		defer func() { _ = c.stop() }() // the figures stand, however it ends
		theirs, dial := linearizableEtcd(v, c, dir), v.loads[0].dial
		out.Versions, servers, fill = append(out.Versions, "etcd: "+v.version), append(servers, theirs), append(fill, dial)
		loads = append(loads, strongLoad{"etcd: put", loadgen.Put, theirs, dial}, strongLoad{"etcd: linearizable read", loadgen.Get, theirs, dial})
	}
	for _, dial := range fill {
		if err := loadgen.Preload(ctx, s.spec(), dial, new(atomic.Int64)); err != nil {
			return nil, err
		}
	}
	if err := out.measureLoads(ctx, w, loads); err != nil {
		return nil, err
	}
	return out, out.measureOutages(ctx, w, servers)
}

// makeStrong returns when every node serves the strong bucket.
func makeStrong(ctx context.Context, urls []string) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for _, u := range urls {
		for {
			status, body, err := send(ctx, http.DefaultClient, "PUT", u+"/buckets/"+strongBucket, `{"consistency":"strong"}`)
			if status == http.StatusOK {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("the strong bucket: %d %s: %w", status, body, errors.Join(err, ctx.Err()))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return nil
}

func (c *strongCosts) measureLoads(ctx context.Context, w *testCluster, loads []strongLoad) error {
	for round := 1; round <= c.Settings.Rounds; round++ {
		for i, l := range loads {
			spec := c.Settings.spec()
			spec.Mix, spec.Seed = loadgen.Mix{}, uint64(100*round+i)
			spec.Mix[l.kind] = 1
			r, err := loadgen.Run(ctx, spec, l.dial, loadgen.Options{PIDs: l.on.cluster.pids()})
			if err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			if r.Cut {
				return context.Cause(ctx)
			}
			m := measured(round, l.on.name, l.name, r)
			c.Runs = append(c.Runs, m)
			fmt.Fprintf(w.progress, "round %d  %-24s %8.0f/s  cpu %7.1f us/op  errors %d %v\n", round, l.name, m.Rate, m.CPU, m.Errors, r.Failures)
		}
	}
	return nil
}

func (c *strongCosts) markdown() string {
	var b strings.Builder
	s := c.Settings
	fmt.Fprintf(&b, "Measured on %v. Three processes each, %d connections, %d keys that were written before, values of %d bytes; %s of %v after %v. Median (least–most).\n\n",
		c.Machine, s.Connections, s.Keys, s.Value, s.inRounds(), s.Window, s.Warmup)
	b.WriteString(preliminary("other work", median(c.Runs.values("", func(m measurement) float64 { return m.Other }))))
	for _, v := range c.Versions {
		fmt.Fprintf(&b, "- %s\n", v)
	}
	b.WriteString("\n| load | operations per second | CPU of the servers, us per operation | CPU relative to the plain request in the same round | errors |\n| --- | --- | --- | --- | --- |\n")
	for _, first := range c.Runs[:len(c.Runs)/s.Rounds] {
		quorum := c.Runs.values(loadQuorumGet, cpuOf)
		if strings.Contains(strings.ToUpper(first.Load), "PUT") {
			quorum = c.Runs.values(loadQuorumPut, cpuOf)
		}
		ratios, failed := c.Runs.values(first.Load, cpuOf), 0.0
		for round, n := range c.Runs.values(first.Load, func(m measurement) float64 { return float64(m.Errors) }) {
			ratios[round] /= quorum[round]
			failed += n
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %.0f |\n", first.Load,
			spread(c.Runs.values(first.Load, rateOf)), spread(c.Runs.values(first.Load, cpuOf)), spread(ratios), failed)
	}
	return b.String() + outageTable(c.Outages)
}
