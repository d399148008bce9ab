package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// rollingConnections is the number of connections of the open loop.
const rollingConnections = 64

// rolling is what it costs to restart one node after the other under load.
type rolling struct {
	Settings settings  `json:"settings"`
	Machine  machine   `json:"machine"`
	Releases []release `json:"releases"`
	Returns  []catchUp `json:"returns"`
}

// release is a program of Dunlin.
type release struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	program string
}

// catchUp lasts from the start of a node that was away until no node is behind.
type catchUp struct {
	Release string  `json:"release"`
	Seconds float64 `json:"seconds"`
	// Returned and Others are CPU seconds, less what the clients' load takes in that time.
	Returned float64 `json:"cpu_s_of_returned_node"`
	Others   float64 `json:"cpu_s_of_others"`
	Total    float64 `json:"cpu_s_with_load"` // of all nodes
	Bytes    float64 `json:"bytes"`           // of all exchanges
	Objects  float64 `json:"objects"`         // that they moved
	P99      float64 `json:"p99_us"`          // of clients, from the stop on
	Errors   int64   `json:"errors"`
}

// releases returns this program, and the earlier one if --earlier names it.
func (w *testCluster) releases(ctx context.Context) (all []release, err error) {
	all = []release{{Name: "this source", program: w.server.program}}
	if w.settings.earlier != "" {
		all = append(all, release{Name: "earlier release", program: w.settings.earlier})
	}
	for i := range all {
		if all[i].Version, err = firstLine(ctx, all[i].program, "version"); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// switchTo restarts all nodes on their data, with a release and more settings. It waits until they have counted their records.
func (w *testCluster) switchTo(ctx context.Context, r release, env ...string) error {
	if err := w.cluster.stop(); err != nil {
		return err
	}
	plain := w.server.command
	w.server.command = func(node int, dir string) (*exec.Cmd, error) {
		cmd, err := plain(node, dir)
		if err == nil {
			cmd.Path, cmd.Env = r.program, append(cmd.Env, env...)
		}
		return cmd, err
	}
	if err := w.launch(ctx); err != nil {
		return err
	}
	return w.equal(ctx)
}

func measureRolling(ctx context.Context, w *testCluster) (_ results, err error) {
	s := w.settings
	out := &rolling{Settings: s, Machine: thisMachine()}
	if out.Releases, err = w.releases(ctx); err != nil {
		return nil, err
	}
	if err := w.launch(ctx); err != nil {
		return nil, err
	}
	if err := (rangeTarget{keys: s.Keys, urls: w.server.urls}).fill(ctx, bytes.Repeat([]byte("v"), s.Value)); err != nil {
		return nil, err
	}
	for round := range s.Rounds {
		for i := range out.Releases {
			r := out.Releases[(i+round)%len(out.Releases)]
			if err := w.switchTo(ctx, r); err != nil {
				return nil, fmt.Errorf("%s: %w", r.Name, err)
			}
			for node := range nodes {
				c, err := w.restartUnderLoad(ctx, node, uint64(len(out.Returns)))
				if err != nil {
					return nil, fmt.Errorf("%s, node %d: %w", r.Name, node+1, err)
				}
				c.Release = r.Name
				fmt.Fprintf(w.progress, "node %d: %+v\n", node+1, c)
				out.Returns = append(out.Returns, c)
			}
		}
	}
	return out, nil
}

// restartUnderLoad keeps a node away for a window, while clients write to the others.
func (w *testCluster) restartUnderLoad(ctx context.Context, node int, seed uint64) (c catchUp, err error) {
	spec, target := w.settings.spec(), w.server.target
	spec.Mix, spec.Seed, spec.Connections = loadgen.Mix{loadgen.Put: 1}, seed, rollingConnections
	spec.Rate, spec.Arrivals, spec.Duration = w.settings.Rate, loadgen.Poisson, 3*healTime
	target.URLs = slices.Delete(slices.Clone(target.URLs), node, node+1)
	loading, stop := context.WithCancel(ctx)
	var load *loadgen.Result
	ended := make(chan error, 1)
	go func() {
		var err error
		load, err = loadgen.Run(loading, spec, target.Dialer(), loadgen.Options{})
		ended <- err
	}()
	c, err = w.restartOne(ctx, node)
	stop()
	if err = errors.Join(err, <-ended); err == nil {
		c.P99, c.Errors = load.Latency.P99, load.Errors
	}
	return c, err
}

func (w *testCluster) restartOne(ctx context.Context, node int) (c catchUp, err error) {
	others := slices.Delete(slices.Clone(w.server.urls), node, node+1)
	// Asking costs CPU, so the usual load includes it.
	caughtUp := func() error {
		if err := sleep(ctx, time.Second); err != nil {
			return err
		}
		return noneBehind(ctx, w.server.urls[node])
	}
	if err := until(ctx, caughtUp); err != nil {
		return c, err
	}
	var marks [4][2]counters // before and after the usual load, and the catching up; of the node, and of the others
	var times [4]time.Time
	mark := func(i int, running bool) (err error) {
		times[i] = time.Now()
		if running {
			marks[i][0], err = sumOf(ctx, w.server.urls[node:node+1])
		}
		if err == nil {
			marks[i][1], err = sumOf(ctx, others)
		}
		return err
	}
	for _, step := range []func() error{
		func() error { return mark(0, true) },
		func() error {
			for time.Since(times[0]) < w.settings.Window && ctx.Err() == nil {
				_ = caughtUp() // only its cost matters
			}
			return mark(1, true)
		},
		func() error { return (&cluster{w.cluster.nodes[node : node+1]}).stop() },
		func() error { return sleep(ctx, w.settings.Window) },
		func() error { return mark(2, false) },
		func() error { return w.cluster.launch(w.server, w.dir, node) },
		func() error { return until(ctx, caughtUp) },
		func() error { return mark(3, true) },
	} {
		if err := step(); err != nil {
			return c, err
		}
	}
	c.Seconds = times[3].Sub(times[2]).Seconds()
	grew := func(from, side int, name string) float64 { return marks[from+1][side][name] - marks[from][side][name] }
	extra := func(side int) float64 {
		return grew(2, side, processorUse) - grew(0, side, processorUse)/times[1].Sub(times[0]).Seconds()*c.Seconds
	}
	c.Returned, c.Others = extra(0), extra(1)
	for side := range 2 {
		c.Total += grew(2, side, processorUse)
		c.Bytes += grew(2, side, bytesIn) + grew(2, side, bytesOut)
		c.Objects += grew(2, side, `dunlin_antientropy_objects_total{direction="in"}`) +
			grew(2, side, `dunlin_antientropy_objects_total{direction="out"}`)
	}
	return c, nil
}

// noneBehind returns nil if all nodes answer, and none of them may lack writes from an absence.
func noneBehind(ctx context.Context, url string) error {
	body, err := fetch(ctx, url+"/cluster/staleness?n=1&t=0")
	var doc client.Staleness
	if err == nil {
		err = json.Unmarshal(body, &doc)
	}
	if err == nil && len(doc.Behind)+len(doc.Unheard) > 0 {
		err = fmt.Errorf("behind: %v, silent: %v", doc.Behind, doc.Unheard)
	}
	return err
}

func (r *rolling) markdown() string {
	var b strings.Builder
	s := r.Settings
	fmt.Fprintf(&b, "Measured on %v. Three nodes hold %d keys with values of %d bytes, and take %.0f writes a second. "+
		"Each node is away for %v; %s. For one restart: median (least–most).\n\n",
		r.Machine, s.Keys, s.Value, s.Rate, s.Window, s.inRounds())
	b.WriteString("| | extra CPU of the restarted node, s | of the two others, s | CPU of all with the load, s " +
		"| MB in exchanges | objects moved | until none is behind, s | clients' p99, ms | failed writes |\n" +
		strings.Repeat("| --- ", 9) + "|\n")
	for _, v := range r.Releases {
		of := slices.DeleteFunc(slices.Clone(r.Returns), func(c catchUp) bool { return c.Release != v.Name })
		fmt.Fprintf(&b, "| %s ", v.Name)
		for _, column := range []func(catchUp) float64{
			func(c catchUp) float64 { return c.Returned }, func(c catchUp) float64 { return c.Others },
			func(c catchUp) float64 { return c.Total },
			func(c catchUp) float64 { return c.Bytes / 1e6 }, func(c catchUp) float64 { return c.Objects },
			func(c catchUp) float64 { return c.Seconds }, func(c catchUp) float64 { return c.P99 / 1e3 },
			func(c catchUp) float64 { return float64(c.Errors) },
		} {
			fmt.Fprintf(&b, "| %s ", spread(over(of, column)))
		}
		b.WriteString("|\n")
	}
	return b.String()
}
