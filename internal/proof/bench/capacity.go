package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

const (
	// loadRecords is the size of the batches that load the node.
	loadRecords = 1024
	// coldGets is how many GETs follow the eviction of the node's files.
	coldGets = 200
	// The idle node is watched for idleWindows times --window, and the one with little memory is loaded for limitedWindows times that.
	idleWindows    = 3
	limitedWindows = 10
	// countTime bounds how long a node may take to count its keys.
	countTime = time.Hour
)

// capacity is what one node costs as its keys grow.
type capacity struct {
	Settings settings       `json:"settings"`
	Machine  machine        `json:"machine"`
	Version  string         `json:"version"`
	Steps    []capacityStep `json:"steps"`
	Limited  *limited       `json:"limited,omitempty"`
}

// capacityStep is measured at one number of keys.
type capacityStep struct {
	Keys    int       `json:"keys"`
	Journal float64   `json:"journal_bytes_per_record"`
	Index   float64   `json:"index_bytes_per_record"`
	Heap    float64   `json:"heap_mib"`
	Cache   float64   `json:"cache_mib"`
	Get     float64   `json:"get_cpu_us"`
	Put     float64   `json:"put_cpu_us"`
	Idle    float64   `json:"idle_cpu_ms_per_s"`
	Ready   []float64 `json:"ready_cpu_ms"` // one for each round
	Counted float64   `json:"counted_cpu_s"`
	Cold    float64   `json:"cold_get_kib"`
	NotCold string    `json:"not_cold,omitempty"` // why the files could not be evicted
}

func (s *settings) capacityFlags(f *flag.FlagSet) {
	s.steps = []int{100_000, 1_000_000}
	f.Func("steps", "comma list of the ascending numbers of keys for --capacity; default: 100000,1000000", func(list string) error {
		s.steps = nil
		for word := range strings.SplitSeq(list, ",") {
			n, err := strconv.Atoi(word)
			if err != nil || n < 1 || n > loadgen.MaxKeys || len(s.steps) > 0 && n <= s.steps[len(s.steps)-1] {
				return fmt.Errorf("%q is no number of keys above the one before it", word)
			}
			s.steps = append(s.steps, n)
		}
		return nil
	})
	f.UintVar(&s.Memory, "memory", 0, "MiB of memory with which --capacity runs its last step again; needs root; 0 leaves that out")
}

// soleNode is a node without replicas.
type soleNode struct {
	*testCluster
	url string
	env []string // more settings for the next start
}

func capacityOf(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
	var c *capacity
	if s.from == "" {
		c, err = measureCapacity(ctx, s, progress)
	} else {
		c, err = read[capacity](s.from)
	}
	if err != nil {
		return nil, err
	}
	c.Settings.plot = s.plot
	return c, savePlot(s.plot, c.plot)
}

func measureCapacity(ctx context.Context, s settings, progress io.Writer) (_ *capacity, err error) {
	remove, err := s.ownData()
	if err != nil {
		return nil, err
	}
	defer remove()
	v, err := dunlinWith(ctx, s, "fsync", 1)
	if err != nil {
		return nil, err
	}
	v.target.Write, v.target.Read = nil, nil
	n := &soleNode{testCluster: &testCluster{settings: s, server: v, dir: filepath.Join(s.data, s.asked), progress: progress}, url: v.urls[0]}
	v.set(func(int) []string { return append([]string{"DUNLIN_N=1", "DUNLIN_PPROF=" + v.profiles[0]}, n.env...) })
	if err := n.launch(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.cluster.stop()) }()
	out, have := &capacity{Settings: s, Machine: thisMachine(), Version: v.version}, 0
	for _, keys := range s.steps {
		step, err := n.step(ctx, have, keys)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%d keys: %w", keys, err), n.cluster.gone())
		}
		out.Steps, have = append(out.Steps, step), keys
	}
	if s.Memory > 0 {
		out.Limited, err = n.limit(ctx, have)
	}
	return out, err
}

func (n *soleNode) step(ctx context.Context, have, keys int) (capacityStep, error) {
	step, begin := capacityStep{Keys: keys}, time.Now()
	if err := n.grow(ctx, have, keys); err != nil {
		return step, err
	}
	fmt.Fprintf(n.progress, "%d keys: loaded in %.0f s\n", keys, time.Since(begin).Seconds())
	for _, measure := range []func(context.Context, *capacityStep) error{n.sizes, n.rests, n.operations, n.starts, n.coldReads} {
		if err := measure(ctx, &step); err != nil {
			return step, err
		}
	}
	fmt.Fprintf(n.progress, "%+v after %.0f s\n", step, time.Since(begin).Seconds())
	_, err := n.crash(ctx)
	return step, err
}

// grow writes the keys from have on, in no order, and waits until the node is at rest.
func (n *soleNode) grow(ctx context.Context, have, keys int) error {
	const stride = 2_147_483_647 // a prime above all numbers of keys, so it permutes them
	value := strings.Repeat("v", n.settings.Value)
	g, loading := errgroup.WithContext(ctx)
	g.SetLimit(batchConnections)
	for from := have; from < keys && loading.Err() == nil; from += loadRecords {
		g.Go(func() error {
			records := min(loadRecords, keys-from)
			body := make([]byte, 0, records*(len(value)+80))
			for i := from; i < from+records; i++ {
				body = append(body, `{"op":"put","bucket":"bench","key":"`...)
				body = loadgen.AppendKey(body, have+int(int64(i)*stride%int64(keys-have)))
				body = append(append(append(body, `","value":"`...), value...), "\"}\n"...)
			}
			res, err := http.Post(n.url+"/batch?timeout=60s", "application/json", bytes.NewReader(body))
			if err != nil {
				return err
			}
			defer res.Body.Close()
			if answer, err := io.ReadAll(res.Body); err != nil || bytes.Count(answer, []byte(`{"status":204,`)) != records {
				return errors.Join(fmt.Errorf("a batch was not stored: %.300s", answer), err)
			}
			return nil
		})
	}
	if err := errors.Join(g.Wait(), ctx.Err(), n.counted(ctx)); err != nil {
		return err
	}
	return n.calm(ctx)
}

func (n *soleNode) pid() int { return n.cluster.nodes[0].PID() }

// cpuDuring returns the CPU time that the node uses while the client waits.
func (n *soleNode) cpuDuring(ctx context.Context, d time.Duration) (time.Duration, error) {
	before, err1 := cpuOfProcess(n.pid())
	err2 := sleep(ctx, d)
	after, err3 := cpuOfProcess(n.pid())
	return after - before, errors.Join(err1, err2, err3)
}

// calm waits, for a minute at most, until the node uses less than a tenth of a processor: it has then merged its tables.
func (n *soleNode) calm(ctx context.Context) error {
	for range 60 {
		if used, err := n.cpuDuring(ctx, time.Second); err != nil || used < time.Second/10 {
			return err
		}
	}
	return nil
}

// counted waits until the node has counted its keys after a start.
func (n *soleNode) counted(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	for {
		metrics, err := sumOf(ctx, n.server.urls)
		if _, known := metrics["dunlin_storage_keys"]; known || err != nil {
			return err
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

func (n *soleNode) sizes(ctx context.Context, step *capacityStep) error {
	err := filepath.WalkDir(nodeDir(n.dir, 0), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		switch {
		case err != nil: // a merge has removed it
		case filepath.Ext(path) == ".seg":
			step.Journal += float64(info.Size()) / float64(step.Keys)
		case filepath.Ext(path) == ".sst":
			step.Index += float64(info.Size()) / float64(step.Keys)
		}
		return nil
	})
	_, collected := fetch(ctx, "http://"+n.server.profiles[0]+"/debug/pprof/heap?gc=1")
	metrics, asked := sumOf(ctx, n.server.urls)
	step.Heap, step.Cache = metrics["go_memstats_heap_alloc_bytes"]/(1<<20), metrics["dunlin_storage_cache_bytes"]/(1<<20)
	return errors.Join(err, collected, asked)
}

func (n *soleNode) rests(ctx context.Context, step *capacityStep) error {
	window := idleWindows * n.settings.Window
	used, err := n.cpuDuring(ctx, window)
	step.Idle = 1e3 * used.Seconds() / window.Seconds()
	return err
}

// run puts a closed loop on random keys. A key that is missing counts as an error.
func (n *soleNode) run(ctx context.Context, keys int, mix loadgen.Mix, window time.Duration) (*loadgen.Result, error) {
	spec := n.settings.spec()
	spec.Keys, spec.Mix, spec.Duration, spec.Seed, spec.Verify = keys, mix, window, rand.Uint64(), false
	r, err := loadgen.Run(ctx, spec, n.server.target.Dialer(), loadgen.Options{PIDs: n.cluster.pids()})
	if err != nil {
		return nil, err
	}
	r.Errors += r.Kinds["get"].Missing
	return r, context.Cause(ctx)
}

// readAll brings the files below a directory into the system's cache. Some machines drop pages that nobody uses.
func readAll(dir string) error {
	buf := make([]byte, 1<<20)
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if ext := filepath.Ext(path); err != nil || ext != ".seg" && ext != ".sst" {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // a merge has removed it
			return nil
		} else if err != nil {
			return err
		}
		for err == nil {
			_, err = f.Read(buf)
		}
		if err == io.EOF {
			err = nil
		}
		return errors.Join(err, f.Close())
	})
}

func (n *soleNode) operations(ctx context.Context, step *capacityStep) error {
	if err := readAll(nodeDir(n.dir, 0)); err != nil {
		return err
	}
	for _, l := range []struct {
		mix loadgen.Mix
		cpu *float64
	}{{loadgen.Mix{loadgen.Get: 1}, &step.Get}, {loadgen.Mix{loadgen.Put: 1}, &step.Put}} {
		r, err := n.run(ctx, step.Keys, l.mix, n.settings.Window)
		if err != nil {
			return err
		}
		if r.Errors > 0 {
			return fmt.Errorf("%v: %d operations failed: %v", l.mix, r.Errors, r.Failures)
		}
		*l.cpu = r.Servers.CPUPerOp
	}
	return n.calm(ctx)
}

// crash kills the node, starts it with more settings, and returns its CPU time until it is ready.
func (n *soleNode) crash(ctx context.Context, env ...string) (time.Duration, error) {
	if err := n.cluster.kill(0); err != nil {
		return 0, err
	}
	n.env = env
	return n.begin(ctx)
}

func (n *soleNode) begin(ctx context.Context) (time.Duration, error) {
	if err := n.cluster.launch(n.server, n.dir, 0); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	for {
		if _, err := fetch(ctx, n.url+"/readyz"); err == nil {
			return cpuOfProcess(n.pid())
		}
		if err := errors.Join(n.cluster.gone(), sleep(ctx, 5*time.Millisecond)); err != nil {
			return 0, err
		}
	}
}

// starts writes a part of a memtable before each kill. So each start has another part of the journal to replay.
func (n *soleNode) starts(ctx context.Context, step *capacityStep) error {
	for round := range n.settings.Rounds {
		spec := n.settings.spec()
		spec.Keys, spec.Mix, spec.Seed = step.Keys, loadgen.Mix{loadgen.Put: 1}, uint64(round)
		spec.Warmup, spec.Duration, spec.Ops = 0, 0, 4000
		if _, err := loadgen.Run(ctx, spec, n.server.target.Dialer(), loadgen.Options{}); err != nil {
			return err
		}
		used, err := n.crash(ctx)
		if err != nil {
			return err
		}
		step.Ready = append(step.Ready, 1e3*used.Seconds())
	}
	return nil
}

// coldReads starts the node without a cache of records, and takes its files out of the system's cache.
func (n *soleNode) coldReads(ctx context.Context, step *capacityStep) error {
	if _, err := n.crash(ctx, "DUNLIN_CACHE=0"); err != nil {
		return err
	}
	if err := n.counted(ctx); err != nil {
		return err
	}
	used, err := cpuOfProcess(n.pid())
	if err := errors.Join(err, n.calm(ctx)); err != nil {
		return err
	}
	step.Counted = used.Seconds()
	if err := errors.Join(unmapTables(n.pid()), evict(nodeDir(n.dir, 0))); err != nil {
		step.NotCold = err.Error()
		return nil
	}
	var read []float64
	for i := range coldGets {
		before, err1 := readFromDisk(n.pid())
		_, err2 := fetch(ctx, string(loadgen.AppendKey([]byte(n.url+"/kv/bench/"), i*step.Keys/coldGets)))
		after, err3 := readFromDisk(n.pid())
		if err := errors.Join(err1, err2, err3); err != nil {
			return err
		}
		read = append(read, float64(after-before)/1024)
	}
	step.Cold = median(read) // a mean would count what the scrub and the reaper read meanwhile
	return nil
}
