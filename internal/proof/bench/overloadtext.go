package main

import (
	"errors"
	"fmt"
	"image"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/wcharczuk/go-chart/v2"
	"github.com/wcharczuk/go-chart/v2/drawing"
)

// maxLag is how late the generator may begin 99% of the requests.
const maxLag = clientDeadline / 20

// floodRates relates a flood to the peak of its own round. Its figures are percentages and milliseconds.
type floodRates struct {
	flood
	peak   float64
	window time.Duration
}

func (f floodRates) ofOffered(n int64) float64 {
	return 100 * float64(n) / float64(max(f.Load.Offered(), 1))
}

func (f floodRates) done() float64       { return 100 * float64(f.Load.Done) / f.window.Seconds() / f.peak }
func (f floodRates) refused() float64    { return f.ofOffered(f.Load.Refused) }
func (f floodRates) failed() float64     { return f.ofOffered(f.Load.Failed) }
func (f floodRates) unanswered() float64 { return f.ofOffered(f.Load.Unanswered) }
func (f floodRates) quietP50() float64   { return f.Neighbour.Latency.P50 / 1e3 }
func (f floodRates) quietP99() float64   { return f.Neighbour.Latency.P99 / 1e3 }
func (f floodRates) lag() float64        { return f.Load.Lag.P99 / 1e3 }

func (f floodRates) quietFailed() float64 {
	return 100 * float64(f.Neighbour.Offered()-f.Neighbour.Done) / float64(max(f.Neighbour.Offered(), 1))
}

// behind reports whether the generator failed to offer the load as planned.
func (f floodRates) behind() bool {
	return f.lag() > float64(maxLag.Milliseconds()) || f.Load.Unsent+f.Neighbour.Unsent > 0
}

func (f floodRates) String() string {
	line := fmt.Sprintf("done %3.0f%% of the peak; refused %.0f%%, failed %.0f%%, no answer %.0f%%; "+
		"neighbour p99 %.0f ms, failed %.1f%%; lag %.0f ms",
		f.done(), f.refused(), f.failed(), f.unanswered(), f.quietP99(), f.quietFailed(), f.lag())
	if f.behind() {
		line += "; the generator fell behind"
	}
	return line
}

// peaks are the closed loops of all servers and rounds.
func (o *overloads) peaks() *report {
	all := new(report)
	for _, r := range o.Ramps {
		all.Runs = append(all.Runs, r.Peak)
	}
	return all
}

// otherWork is the share of the machine that other programs used during each load.
func (o *overloads) otherWork() (shares []float64) {
	for _, r := range o.Ramps {
		shares = append(shares, r.Peak.Other)
		for _, f := range r.Floods {
			if f.Load.Machine != nil {
				shares = append(shares, f.Load.Machine.Other)
			}
		}
	}
	return shares
}

// rounds are the floods of a server at the i-th multiple.
func (o *overloads) rounds(server string, i int) (out []floodRates) {
	for _, r := range o.Ramps {
		if r.Peak.Server == server {
			out = append(out, floodRates{r.Floods[i], r.Peak.Rate, o.Settings.Window})
		}
	}
	return out
}

func (o *overloads) markdown() string {
	var b strings.Builder
	s, peaks := o.Settings, o.peaks()
	limit := "without a limit of CPU"
	if s.Share > 0 {
		limit = fmt.Sprintf("with %d%% of a processor each", s.Share)
	}
	fmt.Fprintf(&b, "Measured on %v. Three nodes %s, PUTs of %d bytes to %d keys; %s of %v after %v. Median (least–most).\n\n",
		o.Machine, limit, s.Value, s.Keys, s.inRounds(), s.Window, s.Warmup)
	b.WriteString(preliminary("other work", median(o.otherWork())))
	if s.plot != "" {
		fmt.Fprintf(&b, "![Answers in time, and a neighbour's requests, over the offered load](%s)\n\n", filepath.Base(s.plot))
	}
	for _, v := range o.Versions {
		fmt.Fprintf(&b, "- %s\n", v)
	}
	fmt.Fprintf(&b, "\n| closed loop of %d connections | peak, PUTs/s | p99, ms | errors | mean CPU of a node, %% |\n|%s\n",
		s.Connections, strings.Repeat(" --- |", 5))
	for _, server := range peaks.servers() {
		cell := func(of func(measurement) float64) string { return spread(peaks.Runs.of(server).values("", of)) }
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", server, cell(rateOf),
			cell(func(m measurement) float64 { return m.Lat.P99 / 1e3 }),
			cell(func(m measurement) float64 { return float64(m.Errors) }),
			cell(func(m measurement) float64 { return 100 * m.CPU / 1e6 * m.Rate / nodes }))
	}
	if len(s.Multiples) > 0 {
		o.writeFloods(&b)
	}
	return b.String()
}

func (o *overloads) writeFloods(b *strings.Builder) {
	fmt.Fprintf(b, "\n| server | offered, times its peak | done within %v, %% of the peak | refused, %% of requests | other errors, %% "+
		"| no answer, %% | neighbour: p50, ms | p99, ms | failed, %% |\n|%s\n", clientDeadline, strings.Repeat(" --- |", 9))
	behind, lag := false, 0.0
	for _, server := range o.peaks().servers() {
		for i, multiple := range o.Settings.Multiples {
			rounds, mark := o.rounds(server, i), ""
			if slices.ContainsFunc(rounds, floodRates.behind) {
				behind, mark = true, " †"
			}
			lag = max(lag, slices.Max(over(rounds, floodRates.lag)))
			fmt.Fprintf(b, "| %s | %v%s |", server, multiple, mark)
			for _, of := range []func(floodRates) float64{
				floodRates.done, floodRates.refused, floodRates.failed, floodRates.unanswered,
				floodRates.quietP50, floodRates.quietP99, floodRates.quietFailed,
			} {
				fmt.Fprintf(b, " %s |", spread(over(rounds, of)))
			}
			b.WriteString("\n")
		}
	}
	fmt.Fprintf(b, "\nThe neighbour sent %d requests a second. Its latencies count a failed request as %v.\n", quietRate, clientDeadline)
	if behind {
		fmt.Fprintf(b, "\n† **The generator fell behind** in at least one round: it could not send a request, "+
			"or began over 1%% of the requests more than %v late.\n", maxLag)
	} else {
		fmt.Fprintf(b, "The generator kept up: in each flood, it began 99%% of the requests at most %s ms late.\n", number(lag))
	}
}

// plot writes a PNG with the medians of each server over the multiples.
func (o *overloads) plot(w io.Writer) error {
	if len(o.Settings.Multiples) == 0 {
		return errors.New("a run without multiples has no plot")
	}
	servers, axis := o.peaks().servers(), "offered load, times the server's own peak"
	var ticks []chart.Tick
	note := ""
	for i, multiple := range o.Settings.Multiples {
		tick := chart.Tick{Value: multiple, Label: fmt.Sprint(multiple)}
		if slices.ContainsFunc(servers, func(server string) bool { return slices.ContainsFunc(o.rounds(server, i), floodRates.behind) }) {
			tick.Label, note = tick.Label+"*", " (* the generator fell behind)"
		}
		ticks = append(ticks, tick)
	}
	colours := []drawing.Color{chart.ColorBlue, chart.ColorOrange, chart.ColorAlternateGray}
	var panels []image.Image
	for _, p := range []struct {
		title string
		of    func(floodRates) float64
	}{
		{fmt.Sprintf("done within %v, %% of the peak", clientDeadline), floodRates.done},
		{"no answer, % of requests", floodRates.unanswered},
		{fmt.Sprintf("neighbour: p99, ms (a failure counts as %v)", clientDeadline), floodRates.quietP99},
		{"neighbour: failed, % of requests", floodRates.quietFailed},
	} {
		var curves []chart.ContinuousSeries
		for n, server := range servers {
			c := chart.ContinuousSeries{Name: server, Style: curveStyle(colours[n%len(colours)]), XValues: o.Settings.Multiples}
			c.Style.DotWidth += 1.5 * float64(len(servers)-1-n) // a later curve must not hide an equal one
			for i := range c.XValues {
				c.YValues = append(c.YValues, median(over(o.rounds(server, i), p.of)))
			}
			curves = append(curves, c)
		}
		panel, err := drawPanel(p.title, axis+note, ticks, curves)
		if err != nil {
			return err
		}
		panels = append(panels, panel)
	}
	return tile(w, panels)
}
