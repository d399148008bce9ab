package epochs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
)

const modelPartitions = 4

// modelNode holds a set of writes for each partition, one bit for each write.
type modelNode struct {
	State
	id     ring.NodeID
	holds  [modelPartitions]uint64
	filled [modelPartitions]uint64 // the epoch for which the partition was filled
}

// overlapModel lets nodes join at any moment of a change, whether or not the change is stuck. Nodes hear each other late, and empty
// what they may. Writes reach two of three primaries in each epoch that the coordinator knows.
type overlapModel struct {
	*rand.Rand
	t       *testing.T
	without string // a rule
	nodes   []*modelNode
	rings   []*ring.Ring // all decided epochs
	sent    []State
	acked   [modelPartitions]uint64
	emptied int

	decided   State // as the latest proposer has stored it
	preparing int   // for so many steps, no member adopts the latest epoch, and its new node hears nothing
}

func (m *overlapModel) node(id ring.NodeID) *modelNode {
	if i := slices.IndexFunc(m.nodes, func(n *modelNode) bool { return n.id == id }); i >= 0 {
		return m.nodes[i]
	}
	return nil
}

func (m *overlapModel) decide(n *modelNode, l ring.Layout) {
	m.decided, m.preparing = n.Clone(), m.IntN(2)*m.IntN(200)
	m.decided.Layouts, m.rings = append(m.decided.Layouts, l), append(m.rings, ringOf(m.t, l))
	m.nodes = slices.DeleteFunc(m.nodes, func(n *modelNode) bool { return l.IsRemoved(n.id) })
	for _, member := range l.Members {
		if m.node(member.ID) == nil {
			m.nodes = append(m.nodes, &modelNode{State: m.decided.Clone(), id: member.ID})
		}
	}
}

func (m *overlapModel) view(n *modelNode) *ring.Epochs {
	e, err := ring.NewEpochs(m.rings[n.Layouts[0].Epoch-1:n.Newest().Epoch], n.Settled, n.Newest().Removed)
	if err == nil {
		e, err = e.ReadBy(n.Reading())
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return e
}

// quorum draws two primaries that agree, or returns nil.
func (m *overlapModel) quorum(r *ring.Ring, p int, agrees func(*modelNode) bool) (out []*modelNode) {
	for _, i := range m.Perm(3) {
		if n := m.node(r.Primaries(p)[i]); n != nil && agrees(n) {
			if out = append(out, n); len(out) == 2 {
				return out
			}
		}
	}
	return nil
}

func (m *overlapModel) write(n *modelNode, p int) {
	var all []*modelNode
	for _, r := range m.view(n).Rings() {
		some := m.quorum(r, p, func(o *modelNode) bool { return o.Newest().Epoch >= n.Newest().Epoch && o.Settled <= n.Newest().Epoch })
		if some == nil {
			return
		}
		all = append(all, some...)
	}
	write := m.acked[p] + 1
	m.acked[p] |= write
	for _, o := range all {
		o.holds[p] |= write
	}
}

func (m *overlapModel) read(n *modelNode, p int) error {
	epoch := n.Reading()
	awaited := slices.ContainsFunc(m.rings[epoch-1:min(int(epoch)+1, len(m.rings))], func(r *ring.Ring) bool {
		_, member := r.Member(n.id)
		return member
	})
	two := m.quorum(m.rings[epoch-1], p, func(o *modelNode) bool {
		return o.upTo(epoch) == epoch && (o.Reading() <= epoch || awaited || m.without == "refusal of old reads")
	})
	if two != nil && two[0].holds[p]|two[1].holds[p] != m.acked[p] {
		return fmt.Errorf("a read by epoch %d misses a write", epoch)
	}
	return nil
}

func (m *overlapModel) unfilled(n *modelNode) (out []int) {
	e := m.view(n)
	older := e.Rings()
	if m.without == "filling for every older epoch" {
		older = older[max(len(older)-2, 0):]
	}
	return slices.DeleteFunc(e.Newest().Owned(n.id), func(p int) bool {
		return n.filled[p] == n.Newest().Epoch || !slices.ContainsFunc(older, func(r *ring.Ring) bool { return !r.IsPrimary(p, n.id) })
	})
}

func (m *overlapModel) fill(n *modelNode) {
	left := m.unfilled(n)
	if len(left) == 0 || n.Settled < n.Newest().Epoch {
		return
	}
	p := left[0]
	for _, id := range m.view(n).Holders(p) {
		if o := m.node(id); o != nil {
			if o.Newest().Epoch != n.Newest().Epoch || !m.view(o).Holds(p, id) {
				return
			}
			o.Settled = n.Settled
			n.holds[p] |= o.holds[p]
		}
	}
	n.filled[p] = n.Newest().Epoch
}

// advance hears a peer, takes the steps of the cluster, and drops what the node may drop.
func (m *overlapModel) advance(n *modelNode, heard State) {
	if m.preparing--; m.preparing > 0 && int(max(n.Newest().Epoch, heard.Newest().Epoch)) == len(m.rings) {
		return
	}
	if heard.Newest().Epoch > n.Newest().Epoch {
		if m.IntN(8) > 0 {
			return
		}
		n.State = n.Adopt(heard, n.id)
	}
	n.Table.Merge(heard.Table)
	if n.Member(n.id) {
		complete := func() bool { return len(m.unfilled(n)) == 0 }
		n.Table.Raise(n.id, n.Own(Local{Self: n.id, Drained: always, Settled: n.Settled == n.Newest().Epoch, Complete: complete}))
	}
	n.Settled = max(n.Settled, n.Reached(Ack))
	n.End(n.EndedBefore(n.id, heard.Layouts[0].Epoch))
	m.sent = append(m.sent, n.Clone())
	e := m.view(n)
	for p := range modelPartitions {
		if e.Abandoned(p, n.id) && (n.SkipsBetween() || m.without == "SkipsBetween") {
			n.holds[p] = 0
			m.emptied++
		} else if !e.Changing() && !e.Holds(p, n.id) {
			n.holds[p] = 0
		}
	}
}

// propose lets a node join as if all members were full, or loses the latest such node.
func (m *overlapModel) propose(n *modelNode) {
	if int(n.Newest().Epoch) < len(m.rings) || len(m.rings) == 5 || len(n.Layouts) == 1 {
		return
	}
	p, name := planner("a", ""), string(rune('p'+len(m.rings)))
	p.Full = n.WaitedFor()
	if last := m.nodes[len(m.nodes)-1]; len(m.rings) == 3 && last != n && m.IntN(2) == 0 {
		lost := string(last.id[:1])
		m.decide(n, *after(m.t, n.State, planner("a", lost), Request{Action: ActionRemove, Node: lost}).Newest())
		return
	}
	m.decide(n, *joined(m.t, n.State, p, ring.Member{Name: name}).Newest())
}

func (m *overlapModel) run(first Request) error {
	l := founded("abcde")
	l.Partitions, l.N = modelPartitions, 3
	m.rings, m.sent = []*ring.Ring{ringOf(m.t, l)}, []State{First(l)}
	for _, member := range l.Members {
		m.nodes = append(m.nodes, &modelNode{State: First(l), id: member.ID})
	}
	for i := range 4 * modelPartitions {
		m.write(m.nodes[0], i%modelPartitions)
	}
	m.decide(m.nodes[0], *after(m.t, First(l), planner("a", "e"), first).Newest())
	for range 20_000 {
		n, p := m.nodes[m.IntN(len(m.nodes))], m.IntN(modelPartitions)
		switch step := m.IntN(200); {
		case step == 0:
			m.propose(n)
		case step < 10:
			m.advance(n, m.decided)
		case step < 40:
			m.write(n, p)
		case step < 80:
			m.fill(n)
		default:
			m.advance(n, m.sent[len(m.sent)-1-m.IntN(min(len(m.sent), 10))])
		}
		for _, reader := range m.nodes {
			if err := m.read(reader, p); err != nil {
				return err
			}
		}
		if !slices.ContainsFunc(m.nodes, func(n *modelNode) bool { return int(n.Layouts[0].Epoch) < len(m.rings) }) {
			return nil
		}
	}
	m.t.Fatal("the changes do not end")
	return nil
}

func runOverlaps(t *testing.T, without string, seeds int) (emptied int, err error) {
	firsts := []Request{{Action: ActionRemove, Node: "e"}, {Action: ActionLeave, Node: "d"}, {Action: ActionUpdate, Node: "b", Weight: 5}}
	for seed := range tier.AllSeeds(seeds) {
		m := overlapModel{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, without: without}
		if err := m.run(firsts[seed%3]); err != nil {
			return 0, fmt.Errorf("seed %d: %w", seed, err)
		}
		emptied += m.emptied
	}
	return emptied, nil
}

func TestNoReadMissesAWriteWhenJoinsOverlap(t *testing.T) {
	if emptied, err := runOverlaps(t, "", 40); err != nil || emptied == 0 {
		t.Errorf("%d copies emptied: %v", emptied, err)
	}
}

func TestOverlappingJoinsNeedEachRule(t *testing.T) {
	tier.Heavy(t)
	if _, err := runOverlaps(t, "", 1000); err != nil {
		t.Error(err)
	}
	for _, rule := range []string{"SkipsBetween", "filling for every older epoch", "refusal of old reads"} {
		_, err := runOverlaps(t, rule, 3000)
		if t.Logf("without %s: %v", rule, err); err == nil {
			t.Errorf("no harm without %s", rule)
		}
	}
}
