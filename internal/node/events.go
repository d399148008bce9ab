package node

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/ring"
)

// clusterEvents turns the cluster's events into those for operators. Only the cluster's event loop calls it.
type clusterEvents struct {
	list   *events.List
	epochs func() *ring.Epochs
	seen   *ring.Epochs
	down   map[ring.NodeID]bool // members only
}

// recordClusterEvents subscribes before the cluster starts, so that it misses no event.
func (n *Node) recordClusterEvents() {
	c := &clusterEvents{list: n.events, epochs: n.cluster.Epochs, seen: n.cluster.Epochs(), down: map[ring.NodeID]bool{}}
	n.cluster.Subscribe(c.record)
}

func (c *clusterEvents) record(e cluster.Event) {
	now := c.epochs()
	if now == nil {
		return
	}
	m, member := now.Member(e.Node)
	switch {
	case e.Kind == cluster.EventEpoch:
		c.recordChange(now)
	case e.Kind == cluster.EventDead && member:
		c.down[m.ID] = true
		c.list.Add(events.Down, m.Name, m.Name+" stopped answering")
	case e.Kind == cluster.EventAlive && c.down[m.ID]:
		delete(c.down, m.ID)
		c.list.Add(events.Up, m.Name, m.Name+" answers again")
	}
}

func (c *clusterEvents) recordChange(now *ring.Epochs) {
	before := c.seen
	c.seen = now
	for id := range c.down {
		if _, member := now.Member(id); !member {
			delete(c.down, id)
		}
	}
	if before == nil {
		return
	}
	epoch := now.Newest().Epoch()
	began := epoch != before.Newest().Epoch()
	if began {
		member, what := describeChange(before.Newest(), now.Newest())
		c.list.Add(events.Change, member, fmt.Sprintf("The change to epoch %d began%s", epoch, what))
	}
	if !now.Changing() && (began || before.Changing()) {
		c.list.Add(events.Change, "", fmt.Sprintf("The change to epoch %d is complete", epoch))
	}
}

// describeChange says how the members of two layouts differ, as the end of a sentence. It returns a name if only one member differs.
func describeChange(from, to *ring.Ring) (member, what string) {
	old := make(map[string]ring.Member)
	for _, m := range from.Members() {
		old[m.Name] = m
	}
	var parts []string
	differs := func(name, how string) { member, parts = name, append(parts, name+" "+how) }
	for _, m := range to.Members() {
		switch was, known := old[m.Name]; {
		case !known:
			differs(m.Name, "joins")
		case was.ID != m.ID:
			differs(m.Name, "is replaced")
		case was != m:
			differs(m.Name, "gets another weight or zone")
		}
		delete(old, m.Name)
	}
	for _, m := range from.Members() {
		if _, gone := old[m.Name]; gone {
			differs(m.Name, "leaves")
		}
	}
	if len(parts) == 0 {
		return "", ""
	}
	if len(parts) > 1 {
		member = ""
	}
	return member, ": " + strings.Join(parts, ", ")
}

func (n *Node) recordRepair(p antientropy.Progress) {
	text := n.cfg.Name + " began a repair"
	if p.State == antientropy.RepairDone {
		text = fmt.Sprintf("%s ended its repair (keys sent: %d, received: %d)", n.cfg.Name, p.Moved.Sent, p.Moved.Received)
	}
	if p.Unrepaired > 0 {
		text += ", and some keys still differ"
	}
	n.events.Add(events.Repair, n.cfg.Name, text)
}

func (n *Node) recordHints(target ring.NodeID) {
	name := view{Cluster: n.cluster}.Name(target)
	n.events.Repeat(events.Hints, name, fmt.Sprintf("%s delivered its hints for %s", n.cfg.Name, name))
}

// warningEvents makes an event of each warning and error in the log, whatever the log's level is. It takes only the message and the
// peer's name, because other attributes may hold keys.
type warningEvents struct {
	slog.Handler
	list *events.List
	name string // of this node
}

func (h warningEvents) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || h.Handler.Enabled(ctx, level)
}

func (h warningEvents) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		h.record(r)
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// record leaves out the warnings of gossip: memberlist's lines all differ and would flood the list, and a dead member has its own event.
func (h warningEvents) record(r slog.Record) {
	text, gossip := r.Message, false
	for a := range r.Attrs {
		switch a.Key {
		case "op":
			gossip = a.Value.String() == "gossip"
		case "peer_name":
			text += " (peer " + a.Value.String() + ")"
		}
	}
	switch {
	case r.Level >= slog.LevelError:
		h.list.Repeat(events.Error, h.name, text)
	case !gossip:
		h.list.Repeat(events.Warning, h.name, text)
	}
}

func (h warningEvents) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningEvents{h.Handler.WithAttrs(attrs), h.list, h.name}
}

func (h warningEvents) WithGroup(name string) slog.Handler {
	return warningEvents{h.Handler.WithGroup(name), h.list, h.name}
}
