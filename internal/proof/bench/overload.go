package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	clientDeadline = time.Second
	quietBucket    = "quiet"
	quietRate      = 30 // requests a second
	quietKeys      = 100
	drainStep      = 200 * time.Millisecond
	drainTime      = 3 * time.Second
)

// overloads is what servers do when clients want more than their peak.
type overloads struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Versions []string `json:"versions"`
	Ramps    []ramp   `json:"ramps"`
}

// ramp is one server in one round.
type ramp struct {
	Peak   measurement `json:"peak"`
	Floods []flood     `json:"floods"` // one for each of the multiples
}

// flood is one multiple of the peak.
type flood struct {
	Load      loadgen.Outcome `json:"load"`
	Neighbour loadgen.Outcome `json:"neighbour"`
}

func overloadOf(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
	var o *overloads
	if s.from == "" {
		o, err = measureOverload(ctx, s, progress)
	} else {
		o, err = read[overloads](s.from)
	}
	if err != nil {
		return nil, err
	}
	if len(o.Ramps) == 0 || slices.ContainsFunc(o.Ramps, func(r ramp) bool { return len(r.Floods) != len(o.Settings.Multiples) }) {
		return nil, fmt.Errorf("--from: %s has no whole run of --overload", s.from)
	}
	if err := savePlot(s.plot, o.plot); err != nil { // that must not cost the table of a long run
		fmt.Fprintln(progress, "bench:", err)
	} else {
		o.Settings.plot = s.plot
	}
	return o, nil
}

func measureOverload(ctx context.Context, s settings, progress io.Writer) (_ *overloads, err error) {
	remove, err := s.ownData()
	if err != nil {
		return nil, err
	}
	defer remove()
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // each collection scans thousands of stacks, and delays the generator
	var groups cpuGroups
	if s.Share > 0 {
		if groups, err = newCPUGroups(); err != nil {
			return nil, fmt.Errorf("--share needs root and control groups, and --share 0 sets no limit: %w", err)
		}
	}
	defer func() { err = errors.Join(err, groups.remove()) }()
	servers, err := installed(ctx, s, progress)
	if err != nil {
		return nil, err
	}
	out := &overloads{Settings: s, Machine: thisMachine()}
	for _, v := range servers {
		groups.enclose(v)
		out.Versions = append(out.Versions, v.name+": "+v.version)
	}
	for round := 1; round <= s.Rounds; round++ {
		first := (round - 1) % len(servers)
		for _, v := range slices.Concat(servers[first:], servers[:first]) {
			w := &floodedCluster{testCluster: testCluster{settings: s, server: v, progress: progress}, groups: groups, round: round}
			r, err := w.measure(ctx)
			if err != nil {
				return nil, fmt.Errorf("round %d: %s: %w", round, v.name, err)
			}
			out.Ramps = append(out.Ramps, r)
		}
	}
	return out, nil
}

// floodedCluster is a cluster that lives for one ramp.
type floodedCluster struct {
	testCluster
	groups cpuGroups
	round  int
}

// measure starts the nodes, finds their peak, offers each multiple of it, and removes the nodes.
func (w *floodedCluster) measure(ctx context.Context) (r ramp, err error) {
	if w.dir, err = os.MkdirTemp(w.settings.data, w.server.name+"-"); err != nil {
		return r, err
	}
	defer os.RemoveAll(w.dir)
	if err := w.launch(ctx); err != nil {
		return r, err
	}
	defer func() {
		err = errors.Join(err, w.cluster.gone(), w.groups.limit(0))
		for i := range nodes { // an orderly stop takes seconds
			err = errors.Join(err, w.cluster.kill(i))
		}
	}()
	neighbour, err := w.prepareNeighbour(ctx)
	if err != nil {
		return r, err
	}
	if err := w.fill(ctx); err != nil {
		return r, err
	}
	if r.Peak, err = w.findPeak(ctx); err != nil {
		return r, err
	}
	for _, multiple := range w.settings.Multiples {
		f, err := w.offer(ctx, multiple*r.Peak.Rate, neighbour)
		if err != nil {
			return r, err
		}
		r.Floods = append(r.Floods, f)
		fmt.Fprintf(w.progress, "  x%-4v %v\n", multiple, floodRates{f, r.Peak.Rate, w.settings.Window})
	}
	return r, nil
}

// writes is a closed loop of PUTs. With reads in the load, a server could raise its rate by refusing the writes.
func (w *floodedCluster) writes() loadgen.Spec {
	spec := w.settings.spec()
	spec.Mix, spec.Seed = loadgen.Mix{loadgen.Put: 1}, uint64(w.round)
	return spec
}

func (w *floodedCluster) findPeak(ctx context.Context) (m measurement, err error) {
	if err := w.drain(ctx); err != nil {
		return m, err
	}
	r, err := loadgen.Run(ctx, w.writes(), w.server.loads[0].dial, loadgen.Options{PIDs: w.cluster.pids()})
	if err := errors.Join(err, context.Cause(ctx)); err != nil {
		return m, err
	}
	if r.PerSecond == 0 {
		return m, fmt.Errorf("no request of the closed loop succeeded: %q", r.Failures)
	}
	m = measured(w.round, w.server.name, loadPut, r)
	fmt.Fprintf(w.progress, "round %d  %s: peak %.0f/s, p99 %.0f ms, errors %d %q\n",
		m.Round, m.Server, m.Rate, m.Lat.P99/1e3, m.Errors, r.Failures)
	return m, nil
}

// offer runs the flood and the neighbour side by side.
func (w *floodedCluster) offer(ctx context.Context, rate float64, neighbour loadgen.Offer) (f flood, err error) {
	if err := w.drain(ctx); err != nil {
		return f, err
	}
	load := loadgen.Offer{Spec: w.writes(), Deadline: clientDeadline, Nodes: nodes, Dial: w.server.loads[0].dial, PIDs: w.cluster.pids()}
	load.Spec.Rate, load.Spec.Arrivals = rate, loadgen.Poisson
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() (err error) {
		f.Load, err = load.Run(ctx)
		return err
	})
	both.Go(func() (err error) {
		f.Neighbour, err = neighbour.Run(ctx)
		return err
	})
	err = both.Wait()
	return f, err
}

// drain lets the nodes work off the previous load without their limit, and sets the limit again.
// It waits until all nodes together use less than a tenth of a processor, for drainTime at most.
func (w *floodedCluster) drain(ctx context.Context) error {
	if err := w.groups.limit(0); err != nil {
		return err
	}
	before := -drainStep
	for range drainTime / drainStep {
		var used time.Duration
		for _, pid := range w.cluster.pids() {
			cpu, err := cpuOfProcess(pid)
			if err != nil {
				return err
			}
			used += cpu
		}
		if used-before < drainStep/10 {
			break
		}
		before = used
		if err := sleep(ctx, drainStep); err != nil {
			return err
		}
	}
	return w.groups.limit(w.settings.Share)
}

// prepareNeighbour writes the neighbour's keys, and returns its load. That load has no warm-up: the start of a flood must not hurt it.
func (w *floodedCluster) prepareNeighbour(ctx context.Context) (loadgen.Offer, error) {
	spec := w.closedLoop()
	spec.Keys, spec.Rate, spec.Arrivals = quietKeys, quietRate, loadgen.Even
	spec.Warmup, spec.Duration = 0, spec.Warmup+spec.Duration
	dial, err := quietDialer(ctx, w.server)
	if err == nil {
		err = loadgen.Preload(ctx, spec, dial, new(atomic.Int64))
	}
	return loadgen.Offer{Spec: spec, Deadline: clientDeadline, Nodes: nodes, Dial: dial}, err
}

// quietDialer connects to another bucket of Dunlin, which it sets up, or to another prefix of etcd.
func quietDialer(ctx context.Context, v *server) (loadgen.Dialer, error) {
	if v.name == "etcd" {
		return func(ctx context.Context, i int) (loadgen.Conn, error) {
			c, err := v.loads[0].dial(ctx, i)
			if err != nil {
				return nil, err
			}
			return prefixedConn{c}, nil
		}, nil
	}
	c, err := client.New(v.urls, client.Options{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_, err = c.Bucket(quietBucket).SetProperties(ctx, client.Properties{"conflict": "lww"})
	target := v.target
	target.Bucket = quietBucket
	return target.Dialer(), err
}

type prefixedConn struct{ loadgen.Conn }

// Do does op with the neighbour's prefix before its key.
func (c prefixedConn) Do(op *loadgen.Op) loadgen.Answer {
	own := *op
	own.Key = append([]byte(quietBucket+"/"), op.Key...)
	return c.Conn.Do(&own)
}
