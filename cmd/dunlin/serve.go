package main

import (
	"context"
	"log/slog"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/node"
)

// runNode runs one node until the context ends and everything of it has
// stopped. A variable, so that the tests of the commands need no node.
var runNode = func(ctx context.Context, cfg config.Config, log *slog.Logger) error {
	return node.RunWith(ctx, cfg, log, node.Deps{Memory: requestMemory()})
}
