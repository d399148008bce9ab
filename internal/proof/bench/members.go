package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	membersKeys = 20_000 // the default of --keys for --members
	membersPage = 1000   // keys of a listing's page
)

// manyMembers is one run of a large cluster, step by step.
type manyMembers struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Steps    []step   `json:"steps"`
}

// step is one row of the table.
type step struct {
	What   string `json:"what"`
	Result string `json:"result"`
}

// crowd is a colony with many founders.
type crowd struct{ *colony }

func measureMembers(ctx context.Context, w *testCluster) (_ results, err error) {
	s, v, progress := w.settings, w.server, w.progress
	s.dunlin = v.program
	colony, err := newColony(s, s.Members, progress)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, colony.stop()) }()
	c, out := crowd{colony}, &manyMembers{Settings: s, Machine: thisMachine()}
	for _, x := range []struct {
		what string
		run  func(context.Context) (string, error)
	}{
		{"start, until all are ready", c.start},
		{"an idle node", c.idle},
		{"write all keys", c.fill},
		{"PUT `w=2`, closed loop", c.closedLoop(loadgen.Put)},
		{"GET `r=2`, closed loop", c.closedLoop(loadgen.Get)},
		{"list all keys", c.list},
		{"one more node joins", c.beside(c.grow)},
		{"that node is killed", c.beside(c.kill)},
		{"list all keys without it", c.list},
		{"peak memory of a node", c.peak},
	} {
		result, err := x.run(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", x.what, err)
		}
		fmt.Fprintf(progress, "%s: %s\n", x.what, result)
		out.Steps = append(out.Steps, step{x.what, result})
	}
	return out, nil
}

func secondsSince(begin time.Time) string { return number(time.Since(begin).Seconds()) + " s" }

func (c crowd) start(ctx context.Context) (string, error) {
	begin := time.Now()
	err := c.launch(ctx)
	return secondsSince(begin), err
}

func (c crowd) idle(ctx context.Context) (string, error) {
	if err := sleep(ctx, c.settings.Window); err != nil {
		return "", err
	}
	before, err := sumOf(ctx, c.urls)
	begin := time.Now()
	if err := errors.Join(err, sleep(ctx, 3*c.settings.Window)); err != nil {
		return "", err
	}
	after, err := sumOf(ctx, c.urls)
	share := (after[processorUse] - before[processorUse]) / time.Since(begin).Seconds() / float64(len(c.urls))
	resident, memoryErr := c.memory("VmRSS")
	return fmt.Sprintf("%s %% of a processor, %s", number(100*share), resident), errors.Join(err, memoryErr)
}

func (c crowd) peak(context.Context) (string, error) { return c.memory("VmHWM") }

// memory describes a field of the founders' /proc/PID/status.
func (c crowd) memory(field string) (string, error) {
	var mib []float64
	for _, n := range c.nodes[:len(c.urls)] {
		bytes, err := statusOf(n.PID(), field)
		if err != nil {
			return "", err
		}
		mib = append(mib, float64(bytes)/(1<<20))
	}
	return spread(mib) + " MiB", nil
}

func (c crowd) fill(ctx context.Context) (string, error) {
	begin := time.Now()
	err := loadgen.Preload(ctx, c.spec(asMuchAs), c.target.Dialer(), new(atomic.Int64))
	return secondsSince(begin), err
}

func (c crowd) closedLoop(kind loadgen.Kind) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		spec := c.settings.spec()
		spec.Mix[kind], spec.Seed = 1, 1
		r, err := loadgen.Run(ctx, spec, c.target.Dialer(), loadgen.Options{PIDs: c.pids()})
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("%.0f a second, %.0f us of the servers' CPU for each, %d errors", r.PerSecond, r.Servers.CPUPerOp, r.Errors+r.Kinds["get"].Missing), nil
	}
}

// list lists the bucket through the first node. The bytes that this node reads show how many entries it fetches for a page.
func (c crowd) list(ctx context.Context) (string, error) {
	before, err := bytesRead(c.nodes[0].PID())
	if err != nil {
		return "", err
	}
	var l listing
	begin := time.Now()
	if err := l.pagesOf(ctx, c.urls[0]+"/kv/"+c.target.Bucket, membersPage); err != nil {
		return "", err
	}
	ms := 1e3 * time.Since(begin).Seconds()
	if l.Keys != c.settings.Keys {
		return "", fmt.Errorf("%d keys instead of %d", l.Keys, c.settings.Keys)
	}
	after, err := bytesRead(c.nodes[0].PID())
	pages := float64(l.Pages)
	return fmt.Sprintf("%s ms for a page of %d, for which the node reads %s kB", number(ms/pages), membersPage, number(float64(after-before)/1e3/pages)), err
}

// bytesRead returns how many bytes a process has read from sockets and files.
func bytesRead(pid int) (n int64, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err == nil {
		_, err = fmt.Sscanf(string(b), "rchar: %d", &n)
	}
	return n, err
}

// beside runs a step while clients of the founders send an open loop, window after window.
func (c crowd) beside(run func(context.Context) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		var result string
		done := make(chan error, 1)
		go func() {
			var err error
			result, err = run(ctx)
			done <- err
		}()
		spec := c.spec(atGivenRate)
		spec.Warmup = 0
		var operations, failed int64
		var p99 float64
		for over := false; !over; over = len(done) > 0 {
			r, err := loadgen.Run(ctx, spec, c.target.Dialer(), loadgen.Options{})
			if err != nil {
				return "", errors.Join(err, <-done)
			}
			operations, failed, p99 = operations+r.Ops+r.Unsent, failed+r.Errors+r.Unsent+r.Kinds["get"].Missing, max(p99, r.Latency.P99)
		}
		err := <-done
		return fmt.Sprintf("%s; %d errors in %d operations, p99 at most %s ms", result, failed, operations, number(p99/1e3)), err
	}
}

func (c crowd) grow(ctx context.Context) (string, error) {
	begin := time.Now()
	if err := c.nodes[len(c.urls)].Start(); err != nil {
		return "", err
	}
	if _, err := c.awaitChange(ctx, true); err != nil {
		return "", err
	}
	_, err := c.awaitChange(ctx, false)
	return secondsSince(begin) + " from its start to the end of the change", err
}

func (c crowd) kill(ctx context.Context) (string, error) {
	begin, last := time.Now(), c.nodes[len(c.urls)]
	if err := last.Signal(syscall.SIGKILL); err != nil {
		return "", err
	}
	err := until(ctx, func() error {
		members, err := c.admin.Members(ctx)
		if slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == last.Name && m.Alive }) {
			return errors.New("the node is still shown as alive")
		}
		return err
	})
	return secondsSince(begin) + " until the first node shows it as down", err
}

func (m *manyMembers) markdown() string {
	var b strings.Builder
	s := m.Settings
	fmt.Fprintf(&b, "Measured once on %v. %d processes share this machine, N=3, %d keys with values of %d bytes, %d connections, windows of %v. "+
		"During the join and the kill, clients send %.0f operations a second.\n\n| step | result |\n| --- | --- |\n",
		m.Machine, s.Members, s.Keys, s.Value, s.Connections, s.Window, background*s.Rate)
	for _, x := range m.Steps {
		fmt.Fprintf(&b, "| %s | %s |\n", x.What, x.Result)
	}
	return b.String()
}
