package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
)

// sendersOf has the servers of --clients, and the rows of each.
var sendersOf = map[string][]sender{
	"dunlin":         {asClients, asBare, byGoClient},
	"dunlin-earlier": {asClients, asBare},
	"dunlin-five":    {asClients},
	"etcd":           {byGRPC},
}

// clientServers returns the servers that --servers names, or else all that are there.
func clientServers(ctx context.Context, s settings, progress io.Writer) ([]*server, error) {
	if s.only == "" {
		s.only = "dunlin,dunlin-five"
		if s.earlier != "" {
			s.only += ",dunlin-earlier"
		}
		if _, err := find(s.bin, "etcd"); err != nil {
			fmt.Fprintf(progress, "etcd is left out: %v\n", err)
		} else {
			s.only += ",etcd"
		}
	}
	names := strings.Split(s.only, ",")
	for _, name := range names {
		if sendersOf[name] == nil {
			return nil, fmt.Errorf("--servers: --clients measures dunlin, dunlin-five, dunlin-earlier and etcd, not %q", name)
		}
	}
	if slices.Contains(names, "etcd") {
		if err := buildEtcdLoad(ctx, s); err != nil {
			return nil, err
		}
	}
	return installed(ctx, s, progress)
}

// measureClients measures the requests of Dunlin's clients beside bare PUTs, and beside etcd's own client.
func measureClients(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
	remove, err := s.ownData()
	if err != nil {
		return nil, err
	}
	defer remove()
	servers, err := clientServers(ctx, s, progress)
	if err != nil {
		return nil, err
	}
	out := &clientCosts{report: report{Settings: s, Machine: thisMachine()}}
	var rows []clientRow
	for _, v := range servers {
		var c *cluster
		if c, err = startCluster(ctx, v, filepath.Join(s.data, v.name)); err != nil {
			return nil, fmt.Errorf("%s: %w", v.name, err)
		}
		defer func() { err = errors.Join(err, c.stop()) }()
		version, _, _ := strings.Cut(v.version, ";")
		out.Versions = append(out.Versions, v.name+": "+strings.Replace(version, "JSON gateway", "gRPC", 1))
		fmt.Fprintf(progress, "%s: writing the keys\n", v.name)
		for _, sender := range sendersOf[v.name] {
			row := clientRow{v, c, sender}
			if err := row.fill(ctx, s); err != nil {
				return nil, err
			}
			rows, out.Rows = append(rows, row), append(out.Rows, row.name())
		}
	}
	for round := 1; round <= s.Rounds; round++ {
		if err := out.measureRound(ctx, rows, round, progress); err != nil {
			return nil, fmt.Errorf("round %d: %w", round, err)
		}
	}
	return out, nil
}

// measureRound puts each load on one row after the other. Each round begins with another row.
func (c *clientCosts) measureRound(ctx context.Context, rows []clientRow, round int, progress io.Writer) error {
	for i, l := range c.Settings.loads {
		turns := slices.DeleteFunc(slices.Clone(rows), func(r clientRow) bool { return !r.has(l) })
		for turn := range turns {
			row := turns[(turn+round-1)%len(turns)]
			r, err := row.run(ctx, c.Settings, l, uint64(100*round+i))
			if err != nil {
				return fmt.Errorf("%s: %s: %w", row.name(), l.name, err)
			}
			if r.Cut {
				return context.Cause(ctx)
			}
			m := measured(round, row.name(), l.name, r)
			if l.batch {
				m = m.perRecord(batchPuts)
			}
			c.Runs = append(c.Runs, m)
			fmt.Fprintf(progress, "round %d  %-10s %-20s %8.0f/s  cpu %6.1f us/op  p50 %8.0f us  p99 %8.0f us  errors %d %v\n",
				round, l.flag, m.Server, m.Rate, m.CPU, m.Lat.P50, m.Lat.P99, m.Errors, r.Failures)
		}
	}
	return nil
}
