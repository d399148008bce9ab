package main

import (
	"context"
	"errors"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

type regionCmd struct {
	Add  regionAddCmd  `cmd:"" help:"Copy every key to a region. Its nodes must have joined."`
	Drop regionDropCmd `cmd:"" help:"Take all copies out of a region. Its nodes stay members until they leave."`
}

// regionChange has the arguments of both commands.
type regionChange struct {
	changeFlags `embed:""`
	Name        string `arg:"" help:"Name of the region, as its nodes give it with --region; default for nodes without one."`
}

type (
	regionAddCmd struct {
		regionChange `embed:""`
	}
	regionDropCmd struct {
		regionChange `embed:""`
	}
)

// Run makes the change.
func (c *regionAddCmd) Run(ctx context.Context, s *streams) error { return c.run(ctx, s, "add-region") }

// Run makes the change.
func (c *regionDropCmd) Run(ctx context.Context, s *streams) error {
	return c.run(ctx, s, "drop-region")
}

func (c *regionChange) run(ctx context.Context, s *streams, action string) error {
	name := strings.TrimSpace(c.Name)
	if name == "" {
		return errors.New("the name of the region is empty; nodes without --region are in the region default")
	}
	return c.change(ctx, s, client.Change{Action: action, Region: name})
}
