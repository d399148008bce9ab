package main

import (
	"context"
	"log/slog"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/dev/ailment"
	"github.com/dunlindb/dunlin/internal/node"
	"github.com/dunlindb/dunlin/internal/proof/torture"
	"github.com/dunlindb/dunlin/internal/storage"
)

// tortureNodeCmd is serve for a node that dunlin torture starts.
type tortureNodeCmd struct {
	Settings config.Config `embed:""`
	Ailments string        `required:"" help:"File that says whether the disk stalls, and how wrong the clock is."`
}

// Run runs the node until a signal, or the end of stdin.
func (c *tortureNodeCmd) Run(ctx context.Context, s *streams) error {
	serve := serveCmd{Settings: c.Settings, StopWithStdin: true}
	log, flush := nodeLogger(c.Settings, s.err)
	defer flush()
	return serve.run(ctx, s, log, func(ctx context.Context, cfg config.Config, log *slog.Logger) error {
		machine := new(ailment.Machine)
		torture.FollowAilments(ctx, c.Ailments, machine)
		return node.RunWith(ctx, cfg, log, node.Deps{
			Now:  machine.Now,
			Tune: func(o *storage.Options, _ *cluster.Config) { o.Commit, o.Probe = machine.Write, machine.Write },
		})
	})
}
