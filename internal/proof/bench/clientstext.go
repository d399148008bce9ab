package main

import (
	"fmt"
	"slices"
	"strings"
)

// clientCosts is the result of --clients. The Server of a measurement is the name of its row.
type clientCosts struct {
	report
	Rows []string `json:"rows"`
}

func (c *clientCosts) markdown() string {
	var b strings.Builder
	s := c.Settings
	fmt.Fprintf(&b, "Measured on %v. %d callers, values of %d bytes; %s of %v after %v. Median (least–most).\n",
		c.Machine, s.Connections, s.Value, s.inRounds(), s.Window, s.Warmup)
	fmt.Fprintf(&b, "Many keys are %d. Each of the %d busy keys was written %d times before. Batches have %d puts, and %d callers.\n\n",
		s.Keys, busyKeys, busyWrites, batchPuts, batchConnections)
	b.WriteString(preliminary("other work", median(c.Runs.values("", func(m measurement) float64 { return m.Other }))))
	for _, v := range c.Versions {
		fmt.Fprintf(&b, "- %s\n", v)
	}
	var common, own, single []string
	for _, l := range clientLoads {
		switch {
		case l.single:
			single = append(single, l.name)
		case l.call == nil:
			common = append(common, l.name)
		default:
			own = append(own, l.name)
		}
	}
	for _, loads := range [][]string{common, own} {
		c.valueTable(&b, "CPU of the servers, us per operation", loads, cpuOf)
		c.ratioTable(&b, loads)
		c.valueTable(&b, "operations per second", loads, rateOf)
	}
	c.valueTable(&b, "p50, ms", single, func(m measurement) float64 { return m.Lat.P50 / 1e3 })
	c.valueTable(&b, "p99, ms", single, func(m measurement) float64 { return m.Lat.P99 / 1e3 })
	var failed int64
	for _, m := range c.Runs {
		failed += m.Errors + m.Missed
	}
	fmt.Fprintf(&b, "\nOperations that failed, or found no value: %d.\n", failed)
	return b.String()
}

// rowsUnder returns the rows that were measured under any of the loads.
func (c *clientCosts) rowsUnder(loads []string) []string {
	return slices.DeleteFunc(slices.Clone(c.Rows), func(row string) bool {
		return !slices.ContainsFunc(c.Runs.of(row), func(m measurement) bool { return slices.Contains(loads, m.Load) })
	})
}

func (c *clientCosts) valueTable(b *strings.Builder, title string, loads []string, of func(measurement) float64) {
	c.table(b, title, c.rowsUnder(loads), loads, func(row, load string) string { return spread(c.Runs.of(row).values(load, of)) })
}

const dividedBy = " ÷ "

// comparedRows are the pairs of rows whose CPU the tables compare.
var comparedRows = [][2]string{
	{"dunlin", "etcd, gRPC"},
	{"dunlin, bare", "etcd, gRPC"},
	{"dunlin", "dunlin, bare"},
	{"dunlin-five", "dunlin"},
	{"dunlin", "dunlin-earlier"},
	{"dunlin, bare", "dunlin-earlier, bare"},
}

func (c *clientCosts) ratioTable(b *strings.Builder, loads []string) {
	var pairs []string
	rows := c.rowsUnder(loads)
	for _, p := range comparedRows {
		if slices.Contains(rows, p[0]) && slices.Contains(rows, p[1]) {
			pairs = append(pairs, p[0]+dividedBy+p[1])
		}
	}
	c.table(b, "ratio of CPU in the same round", pairs, loads, func(pair, load string) string {
		row, other, _ := strings.Cut(pair, dividedBy)
		return spread(c.Runs.of(row).ratios(c.Runs.of(other), load))
	})
}
