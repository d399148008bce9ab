package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// workloads is over how many connections too much is asked for: more than all nodes work on at once, and as many as can be.
var workloads = []int{1024, loadgen.MaxConnections}

const (
	calmTime     = 7 * time.Second // probed after the load
	recoveryTime = 2 * time.Second // after which probes are compared with those before
	promptly     = 50 * time.Millisecond
)

// overloads is what happens when clients want twice what there is.
type overloads struct {
	Settings settings   `json:"settings"`
	Machine  machine    `json:"machine"`
	Version  string     `json:"version"`
	Split    bool       `json:"split"` // the servers have half of the processors, the client the other
	Floods   []overload `json:"floods"`
}

// overload is one workload in one round.
type overload struct {
	Connections int             `json:"connections"`
	Peak        float64         `json:"peak_ops_per_s"` // of a closed loop
	PeakLat     loadgen.Latency `json:"peak_latency"`
	Rate        float64         `json:"asked_ops_per_s"`
	Goodput     float64         `json:"good_ops_per_s"`
	Good        loadgen.Latency `json:"good_latency"`
	Refused     loadgen.Latency `json:"refused_latency"` // of writes and reads, whichever is worse
	Answers     answers         `json:"answers"`
	Unsent      int64           `json:"unsent"`
	RSS         [2]float64      `json:"peak_rss_bytes"` // of all nodes, before and after
	Probes      probed          `json:"probes"`
	Machine     loadgen.Machine `json:"machine"`
	Failures    map[string]string
}

// answers counts by status.
type answers map[string]int64

// probed is what single requests met, sent now and then over connections of their own.
type probed struct {
	Before      float64 `json:"before_p99_us"`
	Refused     int     `json:"refused"`
	RefusedP99  float64 `json:"refused_p99_us"`
	RefusedMax  float64 `json:"refused_max_us"`
	MovingP99   float64 `json:"refused_moving_p99_us"` // of those that no standstill of the machine held up
	Still       float64 `json:"still"`                 // share of the load's time in which the machine stood still
	StillMost   float64 `json:"still_max_us"`          // at once
	Late        int     `json:"refused_late"`          // after more than promptly
	NoWait      int     `json:"no_retry_after"`        // 503 without Retry-After
	LastRefusal float64 `json:"last_refusal_s"`        // after the load has stopped; 0: none
	After       float64 `json:"after_p99_us"`          // from recoveryTime on
	OtherFailed int     `json:"failed_otherwise"`
}

func measureOverload(ctx context.Context, w *testCluster) (_ results, err error) {
	out := &overloads{Settings: w.settings, Machine: thisMachine(), Version: w.server.version}
	if out.Split, err = apart(func() error { return w.launch(ctx) }); err != nil {
		return nil, err
	}
	if err := w.fill(ctx); err != nil {
		return nil, err
	}
	for range w.settings.Rounds {
		for _, connections := range workloads {
			o, err := w.flood(ctx, connections)
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(w.progress, "overload over %d: peak %.0f/s, asked for %.0f/s, %.0f/s good (p99 %.0f us), %v, refused p99 %.0f us, unsent %d, probes %+v, other %.0f%% %v\n",
				o.Connections, o.Peak, o.Rate, o.Goodput, o.Good.P99, o.Answers, o.Refused.P99, o.Unsent, o.Probes, 100*o.Machine.Other, o.Failures)
			out.Floods = append(out.Floods, o)
		}
	}
	return out, nil
}

// flood finds the peak, then asks for twice as much over so many connections.
func (w *testCluster) flood(ctx context.Context, connections int) (o overload, err error) {
	v, pids, spec := w.server, w.cluster.pids(), w.closedLoop()
	peak, err := loadgen.Run(ctx, spec, v.loads[0].dial, loadgen.Options{PIDs: pids})
	if err != nil {
		return o, err
	}
	o.Connections, o.Peak, o.PeakLat, o.Rate = connections, peak.PerSecond, peak.Latency, 2*peak.PerSecond
	life, stop := context.WithCancel(ctx)
	defer stop()
	beside, err := startObserver(life, v.urls)
	if err != nil {
		return o, err
	}
	if err := sleep(ctx, calmTime); err != nil { // as long as after it
		return o, err
	}
	begin := time.Now()
	spec.Rate, spec.Arrivals, spec.Connections, spec.Duration = o.Rate, loadgen.Poisson, connections, w.settings.Flood
	r, err := loadgen.Run(ctx, spec, v.loads[0].dial, loadgen.Options{PIDs: pids})
	if err != nil {
		return o, err
	}
	end := r.Started.Add(spec.Warmup + spec.Duration)
	if err := sleep(ctx, time.Until(end.Add(calmTime))); err != nil {
		return o, err
	}
	seen, err := beside.stop()
	if err != nil {
		return o, err
	}
	o.Probes = seen.judge(begin, end)
	o.Goodput, o.Unsent, o.Failures, o.Good = r.PerSecond, r.Unsent, r.Failures, r.Kinds["put"].Latency
	if get := r.Kinds["get"].Latency; get.P99 > o.Good.P99 {
		o.Good = get
	}
	o.Answers = answers{}
	for _, k := range r.Kinds {
		for reason, n := range k.Answers {
			o.Answers[reason] += n
		}
		if k.Failed.P99 > o.Refused.P99 {
			o.Refused = k.Failed
		}
	}
	for i, b := range peak.Servers.PeakRSS {
		o.RSS[0] += float64(b)
		o.RSS[1] += float64(r.Servers.PeakRSS[i])
	}
	if r.Machine != nil {
		o.Machine = *r.Machine
	}
	return o, nil
}

// judge sums up probes around a load from begin to end.
func (o observed) judge(begin, end time.Time) (out probed) {
	var before, refused, moving, after []float64
	for _, s := range o.Stills {
		if s.From.After(begin) && s.To.Before(end) {
			out.Still += s.To.Sub(s.From).Seconds() / end.Sub(begin).Seconds()
			out.StillMost = max(out.StillMost, float64(s.To.Sub(s.From))/1e3)
		}
	}
	for _, x := range o.Probes {
		took := float64(x.Took) / 1e3
		ok := x.Status >= 200 && x.Status < 300
		switch {
		case x.Status == http.StatusServiceUnavailable:
			refused = append(refused, took)
			if !x.heldUp(o.Stills) {
				moving = append(moving, took)
			}
			if x.Took > promptly {
				out.Late++
			}
			if !x.Wait {
				out.NoWait++
			}
		case !ok:
			out.OtherFailed++
		case x.At.Before(begin):
			before = append(before, took)
		case x.At.After(end.Add(recoveryTime)):
			after = append(after, took)
		}
		if !ok && x.At.After(end) {
			out.LastRefusal = max(out.LastRefusal, x.At.Add(x.Took).Sub(end).Seconds())
		}
	}
	out.Before, out.After, out.Refused = percentile(before, 99), percentile(after, 99), len(refused)
	out.RefusedP99, out.RefusedMax, out.MovingP99 = percentile(refused, 99), percentile(refused, 100), percentile(moving, 99)
	return out
}

// percentile of values in any order; 0 of none.
func percentile(values []float64, p int) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[max(0, (len(sorted)*p+99)/100-1)]
}

func (o *overloads) markdown() string {
	var b strings.Builder
	s := o.Settings
	fmt.Fprintf(&b, "Measured on %v. Three nodes, %d keys with values of %d bytes, PUT and GET in equal parts, %s. Median (least–most).\n\n", o.Machine, s.Keys, s.Value, s.inRounds())
	if o.Split {
		b.WriteString("The servers had half of the processors, the client the other half.\n\n")
	}
	b.WriteString(preliminary("other work", median(over(o.Floods, func(x overload) float64 { return x.Machine.Other }))))
	columns := make([][]overload, len(workloads))
	b.WriteString("| what |")
	for i, n := range workloads {
		fmt.Fprintf(&b, " %d connections |", n)
		for _, x := range o.Floods {
			if x.Connections == n {
				columns[i] = append(columns[i], x)
			}
		}
	}
	b.WriteString("\n| --- |" + strings.Repeat(" --- |", len(workloads)) + "\n")
	row := func(what string, of func(overload) float64) {
		fmt.Fprintf(&b, "| %s |", what)
		for _, floods := range columns {
			fmt.Fprintf(&b, " %s |", spread(over(floods, of)))
		}
		b.WriteString("\n")
	}
	share := func(of func(overload) int64) func(overload) float64 {
		return func(x overload) float64 {
			all := x.Unsent
			for _, n := range x.Answers {
				all += n
			}
			return 100 * float64(of(x)) / float64(all)
		}
	}
	row(fmt.Sprintf("peak: closed loop of %d connections, operations/s", s.Connections), func(x overload) float64 { return x.Peak })
	row(fmt.Sprintf("done, when twice the peak is asked for, for %v", s.Flood), func(x overload) float64 { return x.Goodput })
	row("done, of the peak", func(x overload) float64 { return x.Goodput / x.Peak })
	row("p99 of what was done, ms", func(x overload) float64 { return x.Good.P99 / 1e3 })
	row("refused with 503, %", share(func(x overload) int64 { return x.Answers["503"] }))
	row("failed otherwise, %", share(func(x overload) int64 {
		n := int64(0)
		for reason, m := range x.Answers {
			if reason != "503" && reason != "404" && !strings.HasPrefix(reason, "2") {
				n += m
			}
		}
		return n
	}))
	row("not even sent by the client, %", share(func(x overload) int64 { return x.Unsent }))
	row("the machine stood still, % of the time", func(x overload) float64 { return 100 * x.Probes.Still })
	if slices.ContainsFunc(o.Floods, func(x overload) bool { return x.Answers["503"] > 0 || x.Probes.Refused > 0 }) {
		row("refusals: p50 from when it was due, ms", func(x overload) float64 { return x.Refused.P50 / 1e3 })
		row("refusals: p99 from when it was due, ms", func(x overload) float64 { return x.Refused.P99 / 1e3 })
		row("single requests beside the load: p99 of refusals, ms", func(x overload) float64 { return x.Probes.RefusedP99 / 1e3 })
		row("the same, without those that a pause of the machine delayed, ms", func(x overload) float64 { return x.Probes.MovingP99 / 1e3 })
		row("refused without `Retry-After`", func(x overload) float64 { return float64(x.Probes.NoWait) })
		row("the last refusal after the load, s", func(x overload) float64 { return x.Probes.LastRefusal })
	}
	row("p99 of single requests before the load, ms", func(x overload) float64 { return x.Probes.Before / 1e3 })
	row(fmt.Sprintf("and from %v after it, ms", recoveryTime), func(x overload) float64 { return x.Probes.After / 1e3 })
	row("peak memory of three nodes, MiB", func(x overload) float64 { return x.RSS[1] / (1 << 20) })
	return b.String()
}
