package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

func (g *growth) markdown() string {
	var b strings.Builder
	s := g.Settings
	fmt.Fprintf(&b, "Measured on %v. %s of PUT and GET (newest) for %v each after %v. Unless the first column says otherwise: three nodes, %d connections in a closed loop, %d keys, values of %d bytes. Median (least–most).\n\n",
		g.Machine, s.inRounds(), s.Window, s.Warmup, s.Connections, min(baseKeys, s.Keys), s.Value)
	b.WriteString(preliminary("other work", median(g.all(func(m measurement) float64 { return m.Other }))))
	if s.plot != "" {
		fmt.Fprintf(&b, "![CPU of a PUT and of a GET over each series](%s)\n\n", filepath.Base(s.plot))
	}
	b.WriteString("| | PUT: CPU us | operations/s | GET: CPU us | operations/s |\n| --- | --- | --- | --- | --- |\n")
	for _, c := range curves {
		if x := g.series(c.name); x != nil {
			x.rows(&b, c.what)
		}
	}
	if g.Base != nil {
		last := g.series(overKeys).Points
		most := last[len(last)-1]
		fmt.Fprintf(&b, "\nWith %s keys a PUT costs %s × what it does with %s on a fresh cluster beside it; a GET %s ×.\n",
			count(most.X), spread(most.Runs.ratios(g.Base.Runs, loadPut)), count(g.Base.X), spread(most.Runs.ratios(g.Base.Runs, loadGet)))
	}
	if g.Listing != nil {
		g.Listing.markdown(&b)
	}
	return b.String()
}

func (g *growth) series(name string) *series {
	if i := slices.IndexFunc(g.Series, func(s series) bool { return s.Name == name }); i >= 0 {
		return &g.Series[i]
	}
	return nil
}

func (g *growth) all(of func(measurement) float64) (out []float64) {
	for _, s := range g.Series {
		for _, p := range s.Points {
			out = append(out, append(p.Runs.values(loadPut, of), p.Runs.values(loadGet, of)...)...)
		}
	}
	return out
}

func (s *series) rows(b *strings.Builder, what string) {
	for _, p := range s.Points {
		var notes []string
		if p.Found > 0 && number(p.Found) != number(float64(p.X)) {
			notes = append(notes, number(p.Found)+" in the end")
		}
		row, errors := "", 0.0
		for _, load := range []string{loadPut, loadGet} {
			row += fmt.Sprintf(" %s | %s |", spread(p.Runs.values(load, cpuOf)), number(median(p.Runs.values(load, rateOf))))
			for _, n := range p.Runs.values(load, func(m measurement) float64 { return float64(m.Errors + m.Missed) }) {
				errors += n
			}
		}
		if errors > 0 {
			notes = append(notes, fmt.Sprintf("%.0f errors", errors))
		}
		x := what + ": " + count(p.X)
		if notes != nil {
			x += " (" + strings.Join(notes, ", ") + ")"
		}
		fmt.Fprintf(b, "| %s |%s\n", x, row)
	}
}

// count is a whole number with commas.
func count(n int) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func (l *listing) markdown(b *strings.Builder) {
	var grew, peak int64
	for _, m := range l.Memory {
		grew, peak = max(grew, m.Peak-m.Before), max(peak, m.Peak)
	}
	fmt.Fprintf(b, "\nA listing of all %s keys through one node takes %.1f s (%s keys/s, %s us of CPU a key over all nodes). Meanwhile a node's memory grew by %.0f MiB at most, and was %.0f MiB at most.\n",
		count(l.Keys), l.Seconds, count(int(float64(l.Keys)/l.Seconds)), number(l.CPU), float64(grew)/(1<<20), float64(peak)/(1<<20))
}
