package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/ring"
)

// settings are the digests of the bucket properties and of the users.
type settings struct{ buckets, users [16]byte }

func (m *Manager) settings() settings {
	return settings{m.deps.Buckets.Digest(), m.deps.Access.Digest()}
}

// HandedOver returns nil if a member that stays has all settings that this node has. Otherwise it starts a handover in the
// background. It does not block.
//
// A leaving node may be the only one that has a change, and its client was promised that the others get it later. They ask
// random members for changes, and never a node that has left.
func (m *Manager) HandedOver() error {
	if known := m.handedOver.Load(); known != nil && *known == m.settings() {
		return nil
	}
	wake(m.handoverWanted)
	return errors.New("sending the bucket properties and the users to other members")
}

// handOver makes a handover whenever HandedOver asks for one.
func (m *Manager) handOver(ctx context.Context) {
	for {
		select {
		case <-m.handoverWanted:
		case <-ctx.Done():
			return
		}
		if err := m.handOverSettings(ctx); err != nil { // the cluster asks again
			m.deps.Log.Info("no other member knows all properties of buckets and all users yet", "op", "leave", "err", err)
		} else {
			m.deps.Cluster.Look()
		}
	}
}

func (m *Manager) handOverSettings(ctx context.Context) error {
	e := m.deps.Cluster.Epochs()
	if e == nil {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(e.Newest().Members()), func(member ring.Member) bool { return member.ID == m.deps.Self })
	var sent settings
	var errs [2]error
	sent.buckets, errs[0] = toOne(ctx, others, m.deps.Cluster.Alive, m.deps.Buckets.HandOver)
	sent.users, errs[1] = toOne(ctx, others, m.deps.Cluster.Alive, m.deps.Access.HandOver)
	err := errors.Join(errs[:]...)
	if err == nil {
		m.handedOver.Store(&sent)
	}
	return err
}

// toOne hands records over to the first member that takes them, and returns their digest. A member with an older program
// may be unable to store them. If no member can, there is nothing to hand over.
func toOne(ctx context.Context, members []ring.Member, alive func(ring.NodeID) bool, handOver func(context.Context, ring.NodeID) ([16]byte, error)) (sent [16]byte, err error) {
	for _, member := range members {
		failed := fmt.Errorf("%s does not answer", member.Name)
		if alive(member.ID) {
			sent, failed = handOver(ctx, member.ID)
		}
		if failed == nil {
			return sent, nil
		}
		if !errors.Is(failed, spread.ErrOlder) {
			err = errors.Join(err, failed)
		}
	}
	return sent, err
}
