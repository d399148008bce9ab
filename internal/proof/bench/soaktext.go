package main

import (
	"fmt"
	"image"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/wcharczuk/go-chart/v2"
	"github.com/wcharczuk/go-chart/v2/drawing"
)

const (
	soakRows = 16      // of the table, after the one of minute 0
	soakTail = 1.0 / 8 // the last part of the run, in which growth is measured
)

// soakFigure is a column of the table.
type soakFigure struct {
	name, title string
	unit        float64
}

var (
	// soakLevels should reach a plateau. Each has a panel of the plot.
	soakLevels = []soakFigure{
		{diskBytes, "disk, MiB", 1 << 20}, {recordBytes, "records, MiB", 1 << 20},
		{anonymousBytes, "anonymous memory, MiB", 1 << 20}, {mappedBytes, "mapped files, MiB", 1 << 20},
		{keysHeld, "keys, thousands", 1000}, {tombstonesHeld, "tombstones, thousands", 1000},
	}
	soakFigures = slices.Concat(soakLevels, []soakFigure{
		{recordsScanned, "scanned, thousands", 1000}, {recordsReaped, "reaped, thousands", 1000},
	})
)

// mean is the figure's mean over the nodes. It is unknown if one of them lacks the figure.
func (f soakFigure) mean(of []counters) (mean float64, known bool) {
	for _, node := range of {
		value, known := node[f.name]
		if !known {
			return 0, false
		}
		mean += value / f.unit / float64(len(of))
	}
	return mean, true
}

// curve is the figure's mean of Nodes[from:to] over time.
func (f soakFigure) curve(samples []soakSample, from, to int) (minutes, values []float64) {
	for _, s := range samples {
		if value, known := f.mean(s.Nodes[from:to]); known {
			minutes, values = append(minutes, s.Minute), append(values, value)
		}
	}
	return minutes, values
}

func soakHeader() string {
	line := "| minute |"
	for _, f := range soakFigures {
		line += " " + f.title + " |"
	}
	return line + " writes | failed requests | wrong reads |\n|" + strings.Repeat(" --- |", len(soakFigures)+4) + "\n"
}

func (s soakSample) row() string {
	line := fmt.Sprintf("| %.1f |", s.Minute)
	for _, f := range soakFigures {
		if value, known := f.mean(s.Nodes[:]); known {
			line += " " + number(value) + " |"
		} else {
			line += " - |"
		}
	}
	return fmt.Sprintf("%s %s | %s | %s |\n", line, count(s.Writes), count(s.Failed), count(s.Wrong))
}

func (k *soak) minutes() float64 { return k.Samples[len(k.Samples)-1].Minute }

func (k *soak) markdown() string {
	var b strings.Builder
	s, last := k.Settings, len(k.Samples)-1
	fmt.Fprintf(&b, "Measured on %v; %s. Three nodes with `--cache %s`. ", k.Machine, k.Version, s.Cache)
	fmt.Fprintf(&b, "Sessions of %s bytes with a ttl of %.0f s get %g writes a second, beside %s untouched keys. ",
		count(s.Value), sessionTTL.Seconds(), s.Rate, count(s.Keys))
	b.WriteString("A node's figures are the mean of the three. The last five columns are running totals.\n\n")
	if k.Ended != "" {
		fmt.Fprintf(&b, "**The run ended early:** %s.\n\n", k.Ended)
	}
	if s.plot != "" {
		fmt.Fprintf(&b, "![Disk, records and memory of each node over time](%s)\n\n", filepath.Base(s.plot))
	}
	b.WriteString(soakHeader())
	for i := 0; i < last; i += (last + soakRows - 1) / soakRows {
		b.WriteString(k.Samples[i].row())
	}
	b.WriteString(k.Samples[last].row())
	k.writeGrowth(&b)
	return b.String()
}

// writeGrowth writes how each figure changed in the last part of the run.
func (k *soak) writeGrowth(b *strings.Builder) {
	part := k.Samples[int((1-soakTail)*float64(len(k.Samples)-1)):]
	fmt.Fprintf(b, "\n| minutes %.1f to %.1f | median (least–most) | growth a minute |\n| --- | --- | --- |\n", part[0].Minute, k.minutes())
	grew := counters{}
	for _, f := range soakFigures {
		if minutes, values := f.curve(part, 0, nodes); len(values) > 1 {
			fmt.Fprintf(b, "| %s | %s | %+.2f |\n", f.title, spread(values), slope(minutes, values))
			grew[f.name] = values[len(values)-1] - values[0]
		}
	}
	if reaped := grew[recordsReaped]; reaped > 0 {
		fmt.Fprintf(b, "\nIn these minutes, the nodes scanned %s records for each one that they reaped.\n", number(grew[recordsScanned]/reaped))
	}
}

// slope is the slope of the least-squares line through the points.
func slope(xs, ys []float64) float64 {
	var n, x, y, xx, xy float64
	for i := range xs {
		dx, dy := xs[i]-xs[0], ys[i]-ys[0]
		n, x, y, xx, xy = n+1, x+dx, y+dy, xx+dx*dx, xy+dx*dy
	}
	return (n*xy - x*y) / (n*xx - x*x)
}

// plot writes a PNG with a panel for each level that was measured, and a curve for each node.
func (k *soak) plot(w io.Writer) error {
	ticks, step := []chart.Tick{{Label: "0"}}, max(1, math.Round(k.minutes()/8))
	for at := step; at < k.minutes()-step/2; at += step {
		ticks = append(ticks, chart.Tick{Value: at, Label: count(int(at))})
	}
	ticks = append(ticks, chart.Tick{Value: k.minutes(), Label: strings.TrimSuffix(fmt.Sprintf("%.1f", k.minutes()), ".0")})
	var panels []image.Image
	for _, f := range soakLevels {
		var curves []chart.ContinuousSeries
		for i, colour := range [nodes]drawing.Color{chart.ColorBlue, chart.ColorOrange, chart.ColorGreen} {
			c := chart.ContinuousSeries{Name: fmt.Sprintf("n%d", i+1), Style: chart.Style{StrokeColor: colour, StrokeWidth: 1.5}}
			if c.XValues, c.YValues = f.curve(k.Samples, i, i+1); len(c.XValues) > 0 {
				curves = append(curves, c)
			}
		}
		if len(curves) == 0 {
			continue
		}
		panel, err := drawPanel(f.title, "minutes", ticks, curves)
		if err != nil {
			return err
		}
		panels = append(panels, panel)
	}
	return tile(w, panels)
}
