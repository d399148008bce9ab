package main

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// testCluster is a cluster of Dunlin that is measured alone. Where a node suffers, it is the last one.
type testCluster struct {
	settings settings
	server   *server
	cluster  *cluster // nil before launch
	dir      string
	progress io.Writer
}

// alone gives f a cluster, which f starts by launch or start, and ends it. f may instead run its own nodes with the cluster's program.
func alone(f func(context.Context, *testCluster) (results, error)) func(context.Context, settings, io.Writer) (results, error) {
	return func(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
		remove, err := s.ownData()
		if err != nil {
			return nil, err
		}
		defer remove()
		v, err := dunlin(ctx, s)
		if err != nil {
			return nil, err
		}
		v.name = base
		w := &testCluster{settings: s, server: v, dir: filepath.Join(s.data, s.asked), progress: progress}
		defer func() {
			if w.cluster != nil {
				err = errors.Join(err, w.cluster.stop())
			}
		}()
		return f(ctx, w)
	}
}

// start starts the nodes and writes all keys.
func (w *testCluster) start(ctx context.Context) error {
	if err := w.launch(ctx); err != nil {
		return err
	}
	return w.fill(ctx)
}

func (w *testCluster) launch(ctx context.Context) (err error) {
	w.cluster, err = startCluster(ctx, w.server, w.dir)
	return err
}

func (w *testCluster) fill(ctx context.Context) error {
	return loadgen.Preload(ctx, w.spec(), w.server.loads[0].dial, new(atomic.Int64))
}

// spec is an open loop of clients that leave the nodes most of their time.
func (w *testCluster) spec() loadgen.Spec {
	spec := w.closedLoop()
	spec.Rate, spec.Arrivals = background*w.settings.Rate, loadgen.Poisson
	return spec
}

// closedLoop is a spec of clients that take all they can get.
func (w *testCluster) closedLoop() loadgen.Spec {
	spec := w.settings.spec()
	spec.Mix, spec.Seed = loadgen.Mix{loadgen.Put: 1, loadgen.Get: 1}, 1
	return spec
}
