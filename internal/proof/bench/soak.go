package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	soakKeys    = 60_000 // untouched ones
	soakSmall   = 100    // bytes of an untouched value
	soakSamples = 240    // of a whole run, but at most one a second
)

// Names of a node's figures. The first three come from the system, the others from the node's metrics.
const (
	diskBytes      = "disk_bytes"
	anonymousBytes = "anonymous_bytes"
	mappedBytes    = "mapped_bytes"
	recordBytes    = "dunlin_storage_data_bytes"
	keysHeld       = "dunlin_storage_keys"
	tombstonesHeld = "dunlin_storage_tombstones"
	recordsScanned = "dunlin_storage_scanned_records_total"
	recordsReaped  = "dunlin_storage_reaped_total"
)

// soak is what the nodes of a session store hold over time.
type soak struct {
	Settings settings     `json:"settings"`
	Machine  machine      `json:"machine"`
	Version  string       `json:"version"`
	Samples  []soakSample `json:"samples"`
	Ended    string       `json:"ended,omitempty"` // why the run ended early
}

// soakSample is one moment of a soak. Its counts are totals since the first session.
type soakSample struct {
	Minute float64         `json:"minute"`
	Nodes  [nodes]counters `json:"nodes"` // a figure that could not be read is absent
	Writes int             `json:"writes"`
	Failed int             `json:"failed"`
	Wrong  int             `json:"wrong"`
}

func (s *settings) soakDefaults(f *flag.FlagSet) {
	if !given(f, "rate") {
		s.Rate = 150
	}
	if !given(f, "value") {
		s.Value = 2048
	}
}

func soakOf(ctx context.Context, s settings, progress io.Writer) (r results, err error) {
	if s.from == "" {
		r, err = alone(measureSoak)(ctx, s, progress)
	} else {
		r, err = read[soak](s.from)
	}
	k, _ := r.(*soak)
	if k == nil {
		return nil, err
	}
	if len(k.Samples) == 0 {
		return nil, fmt.Errorf("--from: %s has no samples of a soak", s.from)
	}
	k.Settings.plot = s.plot
	// A node that stops slowly, or a plot that cannot be saved, must not cost the table of a long run.
	if err := errors.Join(err, savePlot(s.plot, k.plot)); err != nil {
		fmt.Fprintln(progress, "bench:", err)
	}
	return k, nil
}

func measureSoak(ctx context.Context, w *testCluster) (results, error) {
	s := w.settings
	w.server.set(func(int) []string { return []string{"DUNLIN_CACHE=" + s.Cache} })
	if err := w.launch(ctx); err != nil {
		return nil, err
	}
	untouched := s.spec()
	untouched.ValueSize = loadgen.SizeRange{Min: soakSmall, Max: soakSmall}
	if err := loadgen.Preload(ctx, untouched, w.server.target.Dialer(), new(atomic.Int64)); err != nil {
		return nil, err
	}
	c, err := client.New(w.server.urls, client.Options{MaxCalls: -1}) // a queue would hide that the nodes fall behind
	if err != nil {
		return nil, err
	}
	defer c.Close()
	load := &churn{bucket: c.Bucket("sessions"), size: s.Value, progress: w.progress}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { load.run(ctx, s.Rate) })
	return w.watchSoak(ctx, load), nil
}

// watchSoak takes samples until the time is over, ctx ends or a node dies.
func (w *testCluster) watchSoak(ctx context.Context, load *churn) *soak {
	k := &soak{Settings: w.settings, Machine: thisMachine()}
	k.Version, _, _ = strings.Cut(w.server.version, ";") // the rest describes other loads
	fmt.Fprint(w.progress, soakHeader())
	begin, every := time.Now(), max(k.Settings.Duration/soakSamples, time.Second)
	for {
		at := time.Since(begin)
		s := soakSample{Minute: at.Minutes(), Writes: int(load.writes.Load()), Failed: int(load.failed.Load()), Wrong: int(load.wrong.Load())}
		for i := range s.Nodes {
			s.Nodes[i] = w.sampleNode(context.WithoutCancel(ctx), i)
		}
		k.Samples = append(k.Samples, s)
		fmt.Fprint(w.progress, s.row())
		if err := errors.Join(context.Cause(ctx), w.cluster.gone()); err != nil {
			k.Ended = err.Error()
			return k
		}
		if at >= k.Settings.Duration {
			return k
		}
		_ = sleep(ctx, every-time.Since(begin)%every) // an interrupt gets a last sample
	}
}

func (w *testCluster) sampleNode(ctx context.Context, node int) counters {
	ctx, cancel := context.WithTimeout(ctx, opTime)
	defer cancel()
	out := residentMemory(w.cluster.nodes[node].PID())
	out[diskBytes] = allocatedBytes(nodeDir(w.dir, node))
	metrics, err := sumOf(ctx, w.server.urls[node:node+1])
	if err != nil {
		fmt.Fprintf(w.progress, "no metrics of node %d: %v\n", node+1, err)
	}
	for _, f := range soakFigures {
		if value, known := metrics[f.name]; known {
			out[f.name] = value
		}
	}
	return out
}

// residentMemory returns the anonymous and the mapped memory of a process. It is empty on a system without /proc.
func residentMemory(pid int) counters {
	out := counters{}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for name, label := range map[string]string{anonymousBytes: "RssAnon:", mappedBytes: "RssFile:"} {
		_, rest, _ := strings.Cut(string(status), label)
		var kib float64
		if _, err := fmt.Sscan(rest, &kib); err == nil {
			out[name] = 1024 * kib
		}
	}
	return out
}

// allocatedBytes sums the blocks below a directory, because some files are sparse. It skips files that vanish meanwhile.
func allocatedBytes(dir string) (n float64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		var st syscall.Stat_t
		if syscall.Lstat(path, &st) == nil {
			n += 512 * float64(st.Blocks)
		}
		return nil
	})
	return n
}
