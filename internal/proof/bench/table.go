package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// base is what the others are compared with, in the same round.
const base = "dunlin"

// disturbed is the share of the machine that others may use before figures are
// called preliminary. It includes the kernel's own work for the disk.
const disturbed = 0.25

// markdown is the section of tables. Of closed loops it tells no latencies: those follow from the rate and the connections.
func (r *report) markdown() string {
	var b strings.Builder
	s := r.Settings
	fmt.Fprintf(&b, "Measured on %v. Three processes each, %d connections, %d keys, values of %d bytes; %d interleaved rounds of %v after %v. Median (least–most).\n\n",
		r.Machine, s.Connections, s.Keys, s.Value, s.Rounds, s.Window, s.Warmup)
	b.WriteString(preliminary("other work", median(r.Runs.values("", func(m measurement) float64 { return m.Other }))))
	for _, v := range r.Versions {
		fmt.Fprintf(&b, "- %s\n", v)
	}
	// At a given rate, CPU tells how idle the servers were.
	closed := slices.DeleteFunc(slices.Clone(loadNames), func(load string) bool { return load == loadOpen })
	r.table(&b, "CPU of the three servers, us per operation", r.servers(), closed, func(server, load string) string {
		return spread(r.Runs.of(server).values(load, cpuOf))
	})
	others := slices.DeleteFunc(r.servers(), func(server string) bool { return server == base })
	r.table(&b, "CPU relative to "+base+" in the same round", others, closed, func(server, load string) string {
		return spread(r.Runs.of(server).ratios(r.Runs.of(base), load))
	})
	r.table(&b, "operations per second", r.servers(), closed, func(server, load string) string {
		return spread(r.Runs.of(server).values(load, rateOf))
	})
	r.rest(&b)
	return b.String()
}

// preliminary warns of figures that something else disturbed.
func preliminary(by string, other float64) string {
	if other > disturbed {
		return fmt.Sprintf("**Preliminary:** %s used %.0f%% of the machine meanwhile (median).\n\n", by, 100*other)
	}
	return ""
}

// servers are the names in the order of measurement.
func (r *report) servers() (out []string) {
	for _, m := range r.Runs {
		if !slices.Contains(out, m.Server) {
			out = append(out, m.Server)
		}
	}
	return out
}

// runs are measurements, perhaps of several servers.
type runs []measurement

// of are those of a server.
func (r runs) of(server string) runs {
	return slices.DeleteFunc(slices.Clone(r), func(m measurement) bool { return m.Server != server })
}

// values are those under a load (empty: all).
func (r runs) values(load string, of func(measurement) float64) (out []float64) {
	for _, m := range r {
		if load == "" || m.Load == load {
			out = append(out, of(m))
		}
	}
	return out
}

// ratios are the CPU per operation over that of the others, of each round.
func (r runs) ratios(others runs, load string) (out []float64) {
	for _, m := range r {
		for _, o := range others {
			if m.Load == load && o.Load == load && o.Round == m.Round && o.CPU > 0 {
				out = append(out, m.CPU/o.CPU)
			}
		}
	}
	return out
}

// table has a row for each server, and a column for each load that was measured.
func (r *report) table(b *strings.Builder, what string, servers, loads []string, cell func(server, load string) string) {
	loads = slices.DeleteFunc(slices.Clone(loads), func(load string) bool {
		return !slices.ContainsFunc(r.Runs, func(m measurement) bool { return m.Load == load })
	})
	if len(servers) == 0 || len(loads) == 0 {
		return
	}
	fmt.Fprintf(b, "\n| %s | %s |\n| --- |%s\n", what, strings.Join(loads, " | "), strings.Repeat(" --- |", len(loads)))
	for _, server := range servers {
		fmt.Fprintf(b, "| %s |", server)
		for _, load := range loads {
			fmt.Fprintf(b, " %s |", cell(server, load))
		}
		b.WriteString("\n")
	}
}

// rest is what is told once for each server.
func (r *report) rest(b *strings.Builder) {
	fmt.Fprintf(b, "\n| | p50 of the open loop (%.0f/s), ms | p99 | flushes for a PUT | KiB to disk | peak memory, MiB | errors |\n| --- | --- | --- | --- | --- | --- | --- |\n", r.Settings.Rate)
	for _, server := range r.servers() {
		of := r.Runs.of(server).values
		errors := 0.0
		for _, n := range of("", func(m measurement) float64 { return float64(m.Errors + m.Missed) }) {
			errors += n
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %.0f | %.0f |\n", server,
			spread(of(loadOpen, func(m measurement) float64 { return m.Lat.P50 / 1e3 })), spread(of(loadOpen, func(m measurement) float64 { return m.Lat.P99 / 1e3 })),
			number(median(of(loadPut, func(m measurement) float64 { return m.Flush }))), number(median(of(loadPut, func(m measurement) float64 { return m.Bytes / 1024 }))),
			slices.Max(of("", func(m measurement) float64 { return float64(m.RSS) / (1 << 20) })), errors)
	}
}

// median of an even number of values is the mean of the two in the middle.
func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	v := slices.Sorted(slices.Values(values))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// spread is "median (least–most)", or one number where these are the same.
func spread(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	least, most := number(slices.Min(values)), number(slices.Max(values))
	if least == most {
		return least
	}
	return fmt.Sprintf("%s (%s–%s)", number(median(values)), least, most)
}

// number has about three digits.
func number(x float64) string {
	switch {
	case x == 0:
		return "0"
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.2f", x)
}
