package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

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
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	background.Go(func() { n.pod.Watch(ctx) })
	left := make(chan struct{})
	n.outgoing.Store(true)
	background.Go(func() {
		if n.life.FinishLeave(ctx) {
			close(left)
		} else {
			n.outgoing.Store(false)
		}
	})
	for tick := time.Tick(time.Second); signalled.Err() == nil; {
		select {
		case err := <-n.Failed():
			return err
		case <-left:
			return nil
		case <-tick:
			n.shedClients(ctx, n.life.Leaving())
		case <-signalled.Done():
		}
	}
	return n.unlessFailed(func(ctx context.Context) error {
		n.surveyor.AnnounceEnd()
		n.shedClients(ctx, true)
		return n.pod.End(ctx)
	})
}

// shedClients ends the clients' kept-alive connections, or allows such connections again. A Service moves only new connections.
func (n *Node) shedClients(ctx context.Context, shed bool) {
	switch {
	case shed == n.shed.Load():
		return
	case shed:
		n.http.Shed(ctx)
	default:
		n.http.EndShedding()
	}
	n.shed.Store(shed)
	n.cluster.Look()
}

// handedOver delays the end of a pod's leave until its clients have moved, since a node that has left answers 503.
func (n *Node) handedOver() error {
	if n.cfg.Kubernetes && !n.shed.Load() {
		return errors.New("ending the connections of its clients")
	}
	return n.life.HandedOver()
}

// withdrawn keeps a pod out of its Service while its node finishes an earlier leave. That node ends without SIGTERM, so
// Kubernetes would send it requests to the last.
func (n *Node) withdrawn() error {
	if n.outgoing.Load() {
		return errors.New("not ready: this pod finishes an earlier leave, and then joins as a new node")
	}
	return nil
}

// joinPod needs the surveyor.
func (n *Node) joinPod() {
	set, ordinal, _ := config.SplitPod(n.cfg.Name) // with --kubernetes, Validate has checked the name
	read := n.deps.ReadSet
	if read == nil {
		read = pod.InCluster().ReadSet
	}
	n.pod = pod.Pod{
		Ordinal: ordinal, N: n.cfg.N, Limit: n.cfg.LeaveTimeout, Members: n.surveyor, Log: n.log,
		ReadSet: func(ctx context.Context) (pod.Set, error) { return read(ctx, set) },
		Down:    func() []int { return n.podsDown(set) },
		Leave:   func(ctx context.Context) error { return n.life.Leave(ctx, n.cfg.LeaveTimeout, n.cfg.LeaveAlone) },
	}
}

func (n *Node) podsDown(set string) (ordinals []int) {
	e := n.cluster.Epochs()
	if e == nil {
		return nil
	}
	for _, m := range e.Members() {
		if of, ordinal, _ := config.SplitPod(m.Name); of == set && m.ID != n.id && !e.Removed(m.ID) && !n.cluster.Alive(m.ID) {
			ordinals = append(ordinals, ordinal)
		}
	}
	return ordinals
}
