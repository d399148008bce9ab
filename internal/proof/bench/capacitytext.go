package main

import (
	"fmt"
	"image"
	"io"
	"math"
	"path/filepath"
	"strings"

	"github.com/wcharczuk/go-chart/v2"
	"github.com/wcharczuk/go-chart/v2/drawing"
)

// cost is a row of the table, or a curve of the plot.
type cost struct {
	name string
	of   func(capacityStep) float64
}

// costPanels are the panels of the plot. The table has the same costs in the same order.
var costPanels = []struct {
	title string
	costs []cost
}{
	{"bytes of disk for a record", []cost{
		{"journal", func(s capacityStep) float64 { return s.Journal }}, {"index", func(s capacityStep) float64 { return s.Index }},
	}},
	{"MiB of live heap", []cost{
		{"all", func(s capacityStep) float64 { return s.Heap }}, {"cache", func(s capacityStep) float64 { return s.Cache }},
	}},
	{"us of CPU for a random key", []cost{
		{"PUT", func(s capacityStep) float64 { return s.Put }}, {"GET", func(s capacityStep) float64 { return s.Get }},
	}},
	{"ms of CPU after kill -9", []cost{{"until ready", func(s capacityStep) float64 { return median(s.Ready) }}}},
	{"ms of CPU a second", []cost{{"idle", func(s capacityStep) float64 { return s.Idle }}}},
	{"KiB read from the disk", []cost{{"cold GET", func(s capacityStep) float64 { return s.Cold }}}},
}

func (c *capacity) markdown() string {
	var b strings.Builder
	s := c.Settings
	fmt.Fprintf(&b, "Measured on %v. One node with n=1, keys of 16 bytes, values of %d bytes, %d connections for %v. ",
		c.Machine, s.Value, s.Connections, s.Window)
	fmt.Fprintf(&b, "A start is the median of %s, and a cold GET that of %d.\n\n", s.inRounds(), coldGets)
	if s.plot != "" {
		fmt.Fprintf(&b, "![Costs of one node over the number of its keys](%s)\n\n", filepath.Base(s.plot))
	}
	row := func(name string, cell func(capacityStep) string) {
		fmt.Fprintf(&b, "| %s | %s |\n", name, strings.Join(cells(c.Steps, cell), " | "))
	}
	row("keys", func(s capacityStep) string { return count(s.Keys) })
	row("---", func(capacityStep) string { return "---" })
	for _, panel := range costPanels {
		for _, cost := range panel.costs {
			row(panel.title+": "+cost.name, func(s capacityStep) string { return number(cost.of(s)) })
		}
	}
	row("s of CPU after kill -9: until all keys are counted", func(s capacityStep) string { return number(s.Counted) })
	if why := c.Steps[0].NotCold; why != "" {
		fmt.Fprintf(&b, "\nCold GETs were not measured, because the system kept the files in memory: %s.\n", why)
	}
	switch l := c.Limited; {
	case l == nil:
	case l.Refused != "":
		fmt.Fprintf(&b, "\nThe machine refused a limit of memory: %s.\n", l.Refused)
	default:
		fmt.Fprintf(&b, "\nWith %s keys in a control group of %d MiB, the node survived %v of random GETs and PUTs, "+
			"and %d listings of 100 keys. ",
			count(c.Steps[len(c.Steps)-1].Keys), s.Memory, limitedWindows*s.Window, l.Listings)
		fmt.Fprintf(&b, "It answered %.0f operations a second, and %d failed. The p99 was %s ms for a GET and %s ms for a PUT. ",
			l.Rate, l.Errors, number(l.GetP99), number(l.PutP99))
		fmt.Fprintf(&b, "It read %s KiB for an operation. The group used %.0f MiB at most, with cached files.\n", number(l.Read), l.Peak)
	}
	return b.String()
}

func cells(steps []capacityStep, cell func(capacityStep) string) (out []string) {
	for _, s := range steps {
		out = append(out, cell(s))
	}
	return out
}

// plot writes a PNG with the costs over the number of keys.
func (c *capacity) plot(w io.Writer) error {
	var ticks []chart.Tick
	for _, s := range c.Steps {
		ticks = append(ticks, chart.Tick{Value: math.Log10(float64(s.Keys)), Label: short(s.Keys)})
	}
	var panels []image.Image
	for _, p := range costPanels {
		var curves []chart.ContinuousSeries
		for i, cost := range p.costs {
			curves = append(curves, chart.ContinuousSeries{
				Name: cost.name, Style: curveStyle([]drawing.Color{chart.ColorBlue, chart.ColorOrange}[i]),
				XValues: over(ticks, func(t chart.Tick) float64 { return t.Value }), YValues: over(c.Steps, cost.of),
			})
		}
		panel, err := drawPanel(p.title, "keys", ticks, curves)
		if err != nil {
			return err
		}
		panels = append(panels, panel)
	}
	return tile(w, panels)
}
