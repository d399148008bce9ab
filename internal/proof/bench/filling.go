package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// fillingKeys and fillingValue are the defaults of --keys and --value for --filling.
	fillingKeys  = 40_000
	fillingValue = 10 << 10

	defaultRate = "16MiB/s"
)

// filling is how fast an empty disk is filled at several transfer rates.
type filling struct {
	Settings settings     `json:"settings"`
	Machine  machine      `json:"machine"`
	Disk     float64      `json:"disk_bytes_per_s"`
	Rows     []fillingRow `json:"rows"`
}

type fillingRow struct {
	Release release   `json:"release"`
	Rate    string    `json:"transfer_rate"`
	Clients bool      `json:"clients"`
	Refills []refill  `json:"refills"`
	CPU     []float64 `json:"cpu_s_per_gb"` // of all nodes, with their clients
}

func measureFilling(ctx context.Context, w *testCluster) (results, error) {
	s := w.settings
	out := &filling{Settings: s, Machine: thisMachine()}
	releases, err := w.releases(ctx)
	if err != nil {
		return nil, err
	}
	out.Rows = []fillingRow{{Release: releases[0], Rate: "1GiB/s"}, {Release: releases[0], Rate: "100MB/s"}}
	for _, r := range releases {
		out.Rows = append(out.Rows, fillingRow{Release: r, Rate: defaultRate, Clients: true})
	}
	if out.Disk, err = diskSpeed(s.data); err != nil {
		return nil, err
	}
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	for range s.Rounds {
		for i := range out.Rows {
			row := &out.Rows[i]
			if err := w.switchTo(ctx, row.Release, "DUNLIN_TRANSFER_RATE="+row.Rate); err != nil {
				return nil, err
			}
			if err := w.cluster.kill(nodes - 1); err != nil {
				return nil, err
			}
			before, err := sumOf(ctx, w.server.urls[:nodes-1])
			if err != nil {
				return nil, err
			}
			var r refill
			if err := w.replaceLast(ctx, &r, row.Clients); err != nil {
				return nil, err
			}
			after, err := sumOf(ctx, w.server.urls)
			if err != nil {
				return nil, err
			}
			row.CPU = append(row.CPU, (after[processorUse]-before[processorUse])/float64(r.Bytes)*1e9)
			fmt.Fprintf(w.progress, "%s at %s: %.1f MB/s, p99 %.0f us\n", row.Release.Name, row.Rate, r.Rate/1e6, r.During.P99)
			row.Refills = append(row.Refills, r)
		}
	}
	return out, nil
}

// diskSpeed returns the bytes a second at which a new file takes synced writes of 1 MiB.
func diskSpeed(dir string) (_ float64, err error) {
	const writes = 64
	f, err := os.Create(filepath.Join(dir, "disk-speed"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block, began := bytes.Repeat([]byte("v"), 1<<20), time.Now()
	for range writes {
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
	}
	return float64(writes*len(block)) / time.Since(began).Seconds(), nil
}

func (f *filling) markdown() string {
	var b strings.Builder
	s := f.Settings
	fmt.Fprintf(&b, "Measured on %v. Three nodes hold %d keys with values of %d bytes; %s. "+
		"The disk takes %.0f MB/s in synced writes of 1 MiB. Median (least–most).\n\n", f.Machine, s.Keys, s.Value, s.inRounds(), f.Disk/1e6)
	b.WriteString("| | `--transfer-rate` | clients' requests a second | MB/s while objects move " +
		"| CPU of all nodes, s per GB | clients' p99, ms |\n" + strings.Repeat("| --- ", 6) + "|\n")
	for _, row := range f.Rows {
		rate, felt := 0.0, []refill(nil)
		if row.Clients {
			rate, felt = background*s.Rate, row.Refills
		}
		fmt.Fprintf(&b, "| %s | %s | %.0f | %s | %s | %s |\n", row.Release.Name, row.Rate, rate,
			spread(over(row.Refills, func(r refill) float64 { return r.Rate / 1e6 })), spread(row.CPU),
			spread(over(felt, func(r refill) float64 { return r.During.P99 / 1e3 })))
	}
	return b.String()
}
