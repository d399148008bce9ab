package lifecycle

import (
	"context"
	"errors"
)

// enterLostRounds makes a node with a damaged journal enter the reap rounds of the others. In an earlier round it would
// accept a deleted value from a delayed message.
func (m *Manager) enterLostRounds(ctx context.Context) error {
	e := m.deps.Cluster.Epochs()
	if !m.deps.Store.MayHaveLostRounds() || m.deps.Gate.InService() != nil || e == nil {
		return nil
	}
	all := make([]int, e.Q())
	for p := range all {
		all[p] = p
	}
	ask := m.roundsOf
	if !isMember(e.Newest(), m.deps.Self) {
		ask = m.roundsOfLeaver
	}
	rounds, err := ask(ctx, e, all)
	if err != nil {
		return err
	}
	if err := m.deps.Reaper.CatchUpAll(ctx, rounds); err != nil {
		return err
	}
	return m.deps.Store.FoundRounds()
}

// CatchUp makes this node enter a reap round that other nodes are in. It refuses if the directory may be an older copy, or if
// the node has left: its old objects would count as current ones.
func (m *Manager) CatchUp(ctx context.Context, p int, round uint64) error {
	if err := m.deps.Gate.Current(); err != nil {
		return err
	}
	e := m.deps.Cluster.Epochs()
	if e == nil {
		return errors.New("this node is no member of the cluster")
	}
	if !isMember(e.Newest(), m.deps.Self) {
		slice := p % e.Q()
		rounds, err := m.roundsOfLeaver(ctx, e, []int{slice})
		if err != nil {
			return err
		}
		round = min(round, rounds[slice])
	}
	return m.deps.Reaper.CatchUp(ctx, p, round)
}
