package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/client"
)

type healingCmd struct {
	Pause  healingPauseCmd  `cmd:"" help:"Let the cluster give up no member, as during planned maintenance."`
	Resume healingResumeCmd `cmd:"" help:"End the pause."`
}

type healingPauseCmd struct {
	nodes `embed:""`
	For   *time.Duration `placeholder:"DURATION" help:"End the pause after this time, such as 2h. Without it, the pause lasts until dunlin healing resume."`
}

type healingResumeCmd struct {
	nodes `embed:""`
}

// Run pauses healing.
func (c *healingPauseCmd) Run(ctx context.Context, s *streams) error {
	var d time.Duration
	if c.For != nil {
		if d = *c.For; d <= 0 {
			return fmt.Errorf("--for: %s is no time to pause for; use a duration such as 2h, or leave --for out", d)
		}
	}
	return c.steerHealing(ctx, s, func(cluster *client.Client) (client.HealStatus, error) { return cluster.PauseHealing(ctx, d) })
}

// Run ends the pause.
func (c *healingResumeCmd) Run(ctx context.Context, s *streams) error {
	return c.steerHealing(ctx, s, func(cluster *client.Client) (client.HealStatus, error) { return cluster.ResumeHealing(ctx) })
}

// steerHealing sends a pause or its end, and prints the resulting status.
func (n nodes) steerHealing(ctx context.Context, s *streams, send func(*client.Client) (client.HealStatus, error)) error {
	cluster, err := n.connect(ctx, client.Options{Tries: 2})
	if err != nil {
		return err
	}
	defer cluster.Close()
	status, err := send(cluster)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Node != "" && errors.Is(err, client.ErrNotFound) {
		return fmt.Errorf("%s runs an older program, which knows no healing, so nothing was changed; "+
			"name an upgraded node with --url (DUNLIN_URL)", p.Node)
	}
	if err != nil {
		return plain(err)
	}
	_, err = fmt.Fprintln(s.out, "healing:", status.Text)
	return err
}
