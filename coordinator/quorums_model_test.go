package coordinator

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// quorumsModel plays a random schedule with one key: nodes go down and come back, primaries miss writes and lose what they held,
// acks get lost. Hints are delivered as soon as holder and target are both alive.
type quorumsModel struct {
	*world
	random *rand.Rand
	r, w   int
	own    []*testNode // the key's primaries
	slow   int         // the node that answers last
	acked  []vclock.Dot
	seen   vclock.Context
	log    strings.Builder
}

// With R+W>N, a read that is not degraded and a listing see every acknowledged write that a live node holds, unless a node that is
// down holds a hint of the write.
func TestReadsMeetAcknowledgedWrites(t *testing.T) {
	for seed := range tier.Seeds(300) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 6)
			defer w.close()
			m := quorumsModel{world: w, random: rand.New(rand.NewPCG(seed, 0)), r: 1 + int(seed%3), w: 3 - int(seed%3)}
			m.own, _ = w.primaries("k")
			w.setFault(m.faults(-1, false))
			for range 40 {
				switch x := m.random.IntN(10); {
				case x == 0:
					m.toggle(w.nodes[m.random.IntN(len(w.nodes))])
				case x < 4:
					m.toggle(m.own[m.random.IntN(len(m.own))])
				case x < 7:
					m.write()
				default:
					m.read()
				}
				if t.Failed() {
					t.Fatalf("seed %d, r=%d w=%d:\n%s", seed, m.r, m.w, &m.log)
				}
			}
		})
	}
}

func (m *quorumsModel) say(n *testNode, format string, args ...any) {
	fmt.Fprintf(&m.log, "node %d: %s\n", n.index, fmt.Sprintf(format, args...))
}

// faults cuts off the nodes that are down. Merges at the node misses are lost, or done without an answer.
func (m *quorumsModel) faults(misses int, answerLost bool) func(from, to int, endpoint string) *fault {
	return func(from, to int, endpoint string) *fault {
		switch {
		case m.down[m.nodes[from].id] || m.down[m.nodes[to].id]:
			return &fault{Down: true}
		case to == misses && endpoint == EndpointMerge:
			return &fault{Lost: !answerLost, Broken: answerLost}
		case to == m.slow:
			return &fault{Delay: 10 * time.Millisecond}
		}
		return nil
	}
}

func (m *quorumsModel) toggle(n *testNode) {
	down, dead := !m.down[n.id], 0
	for _, is := range m.down {
		if is {
			dead++
		}
	}
	if down && dead == 3 {
		return
	}
	m.setDown(n, down)
	m.say(n, "down: %v", down)
	k := n.key("k")
	if !down && m.random.IntN(8) == 0 {
		n.damaged = map[int]bool{k.Partition: true}
		delete(n.records, k)
		m.say(n, "has lost its copy")
	}
	time.Sleep(2 * time.Second) // all have noticed
	synctest.Wait()
	m.heal()
}

// heal delivers the hints that can be delivered, and mends damaged copies when all primaries are alive.
func (m *quorumsModel) heal() {
	whole, k := true, m.own[0].key("k")
	for _, from := range m.nodes {
		for target, hints := range from.hints {
			if to := m.nodes[target[0]-1]; !m.down[from.id] && !m.down[target] {
				to.records[k] = to.records[k].Absorb(hints[k])
				delete(hints, k)
			}
		}
	}
	for _, p := range m.own {
		whole = whole && !m.down[p.id]
	}
	for _, p := range m.own {
		if whole && p.damaged != nil {
			for _, other := range m.own {
				p.records[k] = p.records[k].Absorb(other.records[k].Object)
			}
			p.damaged = nil
		}
	}
}

func (m *quorumsModel) live() *testNode {
	for {
		if n := m.nodes[m.random.IntN(len(m.nodes))]; !m.down[n.id] {
			return n
		}
	}
}

func (m *quorumsModel) write() {
	misses := m.random.IntN(len(m.nodes))
	m.setFault(m.faults(misses, m.random.IntN(3) == 0))
	n, text := m.live(), fmt.Sprint("v", m.log.Len())
	write := value(text)
	if m.random.IntN(2) == 0 {
		write.Context = m.seen
	}
	res, err := m.put(n, PutRequest{Key: "k", Write: write, W: m.w, Sloppy: true, ReturnBody: true})
	time.Sleep(11 * time.Second) // what is still out ends
	synctest.Wait()
	m.say(n, "writes %s, node %d may miss it: %v", text, misses, err)
	m.setFault(m.faults(-1, false))
	m.heal()
	for _, s := range res.Object.Siblings {
		if err == nil && string(s.Value) == text {
			m.acked = append(m.acked, s.Dot)
		}
	}
}

func (m *quorumsModel) read() {
	m.slow = m.random.IntN(len(m.nodes))
	n := m.live()
	got, err := n.c.Get(m.t.Context(), GetRequest{Bucket: "b", Key: "k", R: m.r, Sloppy: true})
	m.say(n, "reads %v, degraded: %v, %v", values(got.Object), got.Degraded, err)
	if err != nil {
		return
	}
	m.seen = got.Object.Answer(0, false).Context
	page, err := n.c.List(m.t.Context(), ListRequest{Bucket: "b", Limit: 1, R: m.r})
	time.Sleep(time.Second) // repairs end
	synctest.Wait()
	for _, d := range m.acked {
		if !got.Degraded && !m.seen.Vector.Covers(d) && m.reachable(d) {
			m.t.Errorf("a read misses %v", d)
		}
		if err == nil && len(page.Keys) == 0 && m.reachable(d) {
			m.t.Errorf("a listing misses %v", d)
		}
	}
}

// reachable reports whether a live node holds a write, and no node that is down holds a hint of the write.
func (m *quorumsModel) reachable(d vclock.Dot) (held bool) {
	for _, n := range m.nodes {
		k := n.key("k")
		held = held || !m.down[n.id] && n.records[k].Context.Covers(d)
		for _, hints := range n.hints {
			if !hints[k].Context.Covers(d) {
				continue
			}
			if m.down[n.id] {
				return false
			}
			held = true
		}
	}
	return held
}
