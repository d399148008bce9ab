package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/node/pod"
	"github.com/dunlindb/dunlin/internal/storage"
)

// runPod is RunWith for a pod of a StatefulSet. A pod that starts on the directory of a leave runs two nodes, one after the other.
func runPod(ctx context.Context, cfg config.Config, log *slog.Logger, deps Deps) error {
	for {
		n, err := Start(ctx, cfg, log, deps)
		if err != nil {
			return err
		}
		if err := errors.Join(n.serveAsPod(ctx), n.stopOrGiveUp()); err != nil {
			return err
		}
		if n.life.Left() { // asked after the stop, since a running node may be taken back
			if err := storage.Erase(cfg.Data, n.id); err != nil {
				return config.Problem("data", fmt.Errorf("this node has left, but cannot empty its directory: %w", err))
			}
			n.log.Info("this node has left the cluster, and has emptied its directory for a new node", "op", "kubernetes")
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// serveAsPod returns when the node should stop.
func (n *Node) serveAsPod(signalled context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(signalled)
	defer cancel()
	p, left := n.newPod(), make(chan struct{})
	background.Go(func() { p.Check(ctx) })
	background.Go(func() {
		if n.life.FinishLeave(ctx) {
			close(left)
		}
	})
	select {
	case err := <-n.Failed():
		return err
	case <-left:
		return nil
	case <-signalled.Done():
	}
	return n.unlessFailed(func(ctx context.Context) error {
		n.surveyor.AnnounceEnd()
		n.http.Shed(ctx)
		return p.End(ctx)
	})
}

func (n *Node) newPod() *pod.Pod {
	set, ordinal, _ := n.cfg.Pod() // Validate has checked the name
	read := n.deps.ReadSet
	if read == nil {
		read = pod.InCluster().ReadSet
	}
	return &pod.Pod{
		Ordinal: ordinal, N: n.cfg.N, Limit: n.cfg.LeaveTimeout, Members: n.surveyor, Log: n.log,
		ReadSet: func(ctx context.Context) (pod.Set, error) { return read(ctx, set) },
		Leave:   func(ctx context.Context) error { return n.life.Leave(ctx, n.cfg.LeaveTimeout, n.cfg.LeaveAlone) },
	}
}
