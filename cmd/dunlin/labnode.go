package main

import (
	"context"
	"log/slog"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/dev/lab"
	"github.com/dunlindb/dunlin/internal/node"
)

// labNodeCmd is serve for a node that dunlin dev --lab starts.
type labNodeCmd struct {
	Settings config.Config `embed:""`
	Lab      string        `required:"" help:"Address of the laboratory."`
}

// Run runs the node until a signal, or the end of stdin.
func (c *labNodeCmd) Run(ctx context.Context, s *streams) error {
	serve := serveCmd{Settings: c.Settings, StopWithStdin: true}
	log, flush := nodeLogger(c.Settings, s.err)
	defer flush()
	return serve.run(ctx, s, log, func(ctx context.Context, cfg config.Config, log *slog.Logger) error {
		deps, err := lab.NodeDeps(ctx, c.Lab, cfg.Gossip)
		if err != nil {
			return err
		}
		deps.Memory = requestMemory()
		return node.RunWith(ctx, cfg, log, deps)
	})
}
