package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// limited is what a node does with little memory.
type limited struct {
	Refused  string  `json:"refused,omitempty"` // why the machine gave no limit; then nothing else is set
	Rate     float64 `json:"ops_per_s"`
	GetP99   float64 `json:"get_p99_ms"`
	PutP99   float64 `json:"put_p99_ms"`
	Listings int     `json:"listings"`
	Errors   int64   `json:"errors"`
	Read     float64 `json:"read_kib_per_op"`
	Peak     float64 `json:"peak_mib"` // of the group, with the system's cache of files
}

// limit starts the node in a control group, with none of its files in memory, and puts reads, overwrites and listings on it.
// It is an error if the node ends.
func (n *soleNode) limit(ctx context.Context, keys int) (_ *limited, err error) {
	group, err := newMemoryGroup(int64(n.settings.Memory) << 20)
	if err != nil {
		return &limited{Refused: err.Error()}, nil
	}
	defer func() { err = errors.Join(err, n.cluster.gone(), n.cluster.stop(), group.remove()) }()
	plain := n.server.command
	n.server.command = func(node int, dir string) (*exec.Cmd, error) {
		cmd, err := plain(node, dir)
		if err != nil {
			return nil, err
		}
		return inGroup(group.procs(), cmd), nil
	}
	if err := errors.Join(n.cluster.kill(0), evict(nodeDir(n.dir, 0))); err != nil { // a cached page counts for the group that read it
		return nil, err
	}
	if _, err := n.begin(ctx); err != nil {
		return nil, err
	}
	if err := n.counted(ctx); err != nil {
		return nil, err
	}
	out, err := n.strain(ctx, keys)
	if err != nil {
		return nil, err
	}
	peak, err := group.peak()
	out.Peak = float64(peak) / (1 << 20)
	fmt.Fprintf(n.progress, "%d MiB: %+v\n", n.settings.Memory, *out)
	return out, err
}

func (n *soleNode) strain(ctx context.Context, keys int) (*limited, error) {
	before, err := readFromDisk(n.pid())
	if err != nil {
		return nil, err
	}
	out, over := new(limited), make(chan struct{})
	var lister errgroup.Group
	lister.Go(func() error {
		for {
			from := loadgen.AppendKey(nil, rand.IntN(keys))
			if _, err := fetch(ctx, fmt.Sprintf("%s/kv/bench?timeout=60s&limit=100&prefix=%s", n.url, from[:len(from)-2])); err != nil {
				return err
			}
			select {
			case <-time.After(100 * time.Millisecond):
				out.Listings++
			case <-over:
				return nil
			}
		}
	})
	n.settings.Warmup = 0 // all reads count for the operations
	r, err := n.run(ctx, keys, loadgen.Mix{loadgen.Get: 1, loadgen.Put: 1}, limitedWindows*n.settings.Window)
	close(over)
	if err := errors.Join(err, lister.Wait()); err != nil {
		return nil, err
	}
	after, err := readFromDisk(n.pid())
	out.Rate, out.Errors, out.Read = r.PerSecond, r.Errors, float64(after-before)/1024/float64(max(r.Ops, 1))
	out.GetP99, out.PutP99 = r.Kinds["get"].Latency.P99/1e3, r.Kinds["put"].Latency.P99/1e3
	return out, err
}
