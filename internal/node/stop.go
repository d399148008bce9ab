package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/node/lifecycle"
)

// sickStopLimit is how long a stop waits for a sick disk.
const sickStopLimit = drainTimeout + leaveTimeout

// leaveOnStop lets the node leave its cluster, if the settings say so, and waits until it has handed over what it holds.
// Nil means that the disk holds nothing that the cluster needs.
func (n *Node) leaveOnStop() error {
	if !n.cfg.LeaveOnStop {
		return nil
	}
	err := n.unlessFailed(func(ctx context.Context) error { return n.life.Leave(ctx, n.cfg.LeaveTimeout, n.cfg.LeaveAlone) })
	if errors.Is(err, lifecycle.ErrStays) {
		return fmt.Errorf("--leave-on-stop: %w", err)
	}
	return err
}

// unlessFailed runs f. If the node cannot go on meanwhile, it cancels f, and returns the node's error.
func (n *Node) unlessFailed(f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	select {
	case err := <-done:
		return err
	case err := <-n.Failed():
		cancel()
		<-done
		return err
	}
}

// stopOrGiveUp is Stop for a caller that ends the process afterwards. If the disk is sick, it may leave the directory as a crash would.
func (n *Node) stopOrGiveUp() error {
	stopped := make(chan error, 1)
	go func() { stopped <- n.Stop() }()
	for {
		select {
		case err := <-stopped:
			return err
		case <-time.After(sickStopLimit):
		}
		if v := n.health.Verdict(); v.Avoided || v.Disk.Sickness == health.DiskFailing {
			n.log.Error("the disk is stalled or failing, so the node exits without closing its files; "+
				"repair the disk, and the next start replays the journal", "op", "close")
			return nil
		}
	}
}
