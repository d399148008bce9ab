package node

import (
	"context"
	"log/slog"

	"github.com/dunlindb/dunlin/ring"
)

// peerNames adds peer_name to each log line whose peer is the id of a member. Most packages know peers only by id, and operators
// know them by name.
type peerNames struct {
	slog.Handler
	node *Node
}

func (h peerNames) Handle(ctx context.Context, r slog.Record) error {
	var name string
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "peer" {
			name = h.nameOf(a.Value.String())
		}
		return a.Key != "peer"
	})
	if name != "" {
		r = r.Clone()
		r.AddAttrs(slog.String("peer_name", name))
	}
	return h.Handler.Handle(ctx, r)
}

// nameOf takes no lock, since code may log while it holds one.
func (h peerNames) nameOf(peer string) string {
	id, err := ring.ParseNodeID(peer)
	if err != nil || h.node.cluster == nil {
		return ""
	}
	e := h.node.cluster.Epochs()
	if e == nil {
		return ""
	}
	m, _ := e.Member(id)
	return m.Name
}

func (h peerNames) WithAttrs(attrs []slog.Attr) slog.Handler {
	return peerNames{h.Handler.WithAttrs(attrs), h.node}
}

func (h peerNames) WithGroup(name string) slog.Handler {
	return peerNames{h.Handler.WithGroup(name), h.node}
}
