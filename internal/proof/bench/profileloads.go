package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// measureProfiles profiles three nodes under the bare loads and under those of the clients, and then five nodes.
func measureProfiles(ctx context.Context, w *testCluster) (results, error) {
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	out := &profiles{Settings: w.settings, Machine: thisMachine(), Version: w.server.version}
	spec := w.closedLoop()
	for _, l := range w.server.loads {
		if l.open {
			continue
		}
		spec.Mix, spec.Dist = l.mix, cmp.Or(l.dist, loadgen.Uniform)
		if err := out.addLoad(ctx, w, spec, l); err != nil {
			return nil, err
		}
	}
	if err := out.addClientLoads(ctx, w, "clients: "); err != nil {
		return nil, err
	}
	if err := out.addFiveNodes(ctx, w); err != nil {
		return nil, err
	}
	if w.settings.pgo != "" {
		if err := saveForCompiler(w.settings.pgo, out.samples); err != nil {
			return nil, fmt.Errorf("--pgo: %w", err)
		}
	}
	return out, nil
}

// forClientProfiles returns the settings of the clients' loads. Each gets half the window, so that the few bare loads keep their weight.
func (s settings) forClientProfiles() settings {
	s.Window = max(time.Second, (s.Window / 2).Truncate(time.Second)) // a profile lasts whole seconds
	s.Keys = min(s.Keys, manyKeys)
	s.loads = slices.DeleteFunc(slices.Clone(s.loads), func(l clientLoad) bool { return l.single })
	return s
}

func (p *profiles) addClientLoads(ctx context.Context, w *testCluster, prefix string) error {
	s, row := w.settings.forClientProfiles(), clientRow{w.server, w.cluster, asClients}
	if err := row.fill(ctx, s); err != nil {
		return err
	}
	for _, l := range s.loads {
		if err := p.addLoad(ctx, w, l.spec(s), load{name: prefix + l.name, dial: row.dialer(s, l)}); err != nil {
			return err
		}
	}
	return nil
}

// addFiveNodes profiles nodes that forward requests.
func (p *profiles) addFiveNodes(ctx context.Context, three *testCluster) error {
	s := three.settings
	s.dunlin = three.server.program
	s.loads = slices.DeleteFunc(slices.Clone(s.loads), func(l clientLoad) bool { return l.flag != "put" && l.flag != "zipfian" })
	if len(s.loads) == 0 {
		return nil
	}
	v, err := dunlinFive(ctx, s)
	if err != nil {
		return err
	}
	v.name = "dunlin-five"
	w := &testCluster{settings: s, server: v, dir: three.dir + "-five", progress: three.progress}
	if err := w.launch(ctx); err != nil {
		return err
	}
	return errors.Join(p.addClientLoads(ctx, w, "clients, five nodes: "), w.cluster.stop())
}

func (p *profiles) addLoad(ctx context.Context, w *testCluster, spec loadgen.Spec, l load) error {
	run, samples, err := profiled(ctx, w.server, w.cluster, spec, l)
	if err != nil {
		return fmt.Errorf("%s: %w", l.name, err)
	}
	fmt.Fprintf(w.progress, "%-42s %8.0f calls/s  cpu %7.1f us/call  errors %d\n", run.Load, run.Rate, run.CPU, run.Errors)
	p.Loads, p.samples = append(p.Loads, *run), append(p.samples, samples...)
	return nil
}
