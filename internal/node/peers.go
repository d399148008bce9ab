package node

import (
	"context"
	"slices"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// joinPeers builds the one detector of silent peers, for all protocols that a client waits for. Hints, anti-entropy, the reaper and
// changes of members use only gossip: they run in the background, and try again.
func (n *Node) joinPeers() {
	n.peers = peer.NewDetector(peer.Options{
		Self: n.self(), Caller: n.transport, Alive: n.cluster.Alive, Epochs: n.cluster.Epochs, Ping: coordinator.EndpointPing,
	})
	n.onStop(n.peers.Close)
}

// toAllMembers returns a caller for a protocol that asks every live member, and names those that did not answer.
func (n *Node) toAllMembers() trying { return trying{n.peers.NewClient(nil)} }

type trying struct{ client *peer.Client }

// Call waits only briefly for a suspected peer.
func (t trying) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	return t.client.Try(ctx, to, endpoint, body)
}

// livePeers lists the members of all live epochs that answer now, without this node.
func (n *Node) livePeers() []ring.NodeID {
	return slices.DeleteFunc(n.otherMembers(), func(id ring.NodeID) bool { return !n.cluster.Alive(id) })
}

// otherMembers lists the members of all live epochs, without this node.
func (n *Node) otherMembers() (out []ring.NodeID) {
	e := n.cluster.Epochs()
	if e == nil {
		return nil
	}
	for _, m := range e.Members() {
		if m.ID != n.self() {
			out = append(out, m.ID)
		}
	}
	return out
}

// waitingNodes lists the live nodes that have never been members.
func (n *Node) waitingNodes() (out []ring.Member) {
	for _, m := range n.cluster.Members() {
		if m.Alive && (m.State == cluster.StateWaiting || m.State == cluster.StateLeftBehind) {
			out = append(out, ring.Member{ID: m.ID, Name: m.Name, Region: m.Region, Zone: m.Zone, Weight: m.Weight})
		}
	}
	return out
}
