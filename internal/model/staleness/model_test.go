package staleness

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
)

// A simulated cluster knows when each replica really had a write. The model hears only what a node of a real cluster can measure.
type simulated struct {
	name       string
	members, n int
	zones      []float64 // ms from a node of this zone to the middle; nil: one zone
	slowDisk   bool      // that of node 1, 20 times
	pauses     float64   // share of the time for which a node stands still, 50 ms each
	oneWay     bool      // the way there takes three times as long as the way back
	slowLink   bool      // requests of other nodes reach node 1 after 5 to 20 ms more; those of clients do not
	from       Reader
	down       bool // node 1 is down

	r *rand.Rand
}

func simulatedClusters() []simulated {
	far := []float64{10, 20, 40}
	return []simulated{
		{name: "three nodes", members: 3, n: 3},
		{name: "six nodes", members: 6, n: 3},
		{name: "zones 1 to 3 ms apart", members: 6, n: 3, zones: []float64{0.3, 0.7, 0.8}},
		{name: "zones 60 to 120 ms apart", members: 6, n: 3, zones: far},
		{name: "readers stay in their zone", members: 6, n: 3, zones: far, from: SameZone},
		{name: "one slow disk", members: 3, n: 3, slowDisk: true},
		{name: "one slow disk of six", members: 6, n: 3, slowDisk: true},
		{name: "nodes pause", members: 3, n: 3, pauses: 0.02},
		{name: "one way is slow", members: 3, n: 3, oneWay: true, zones: []float64{1, 1, 1}},
		{name: "one slow link", members: 3, n: 3, slowLink: true},
		{name: "one slow link of six", members: 6, n: 3, slowLink: true},
		{name: "one node is down", members: 5, n: 3, down: true},
	}
}

func (c *simulated) logNormal(median, sigma float64) float64 {
	return median * math.Exp(sigma*c.r.NormFloat64())
}

func (c *simulated) travel(a, b int) float64 {
	if a == b {
		return 0
	}
	d := c.logNormal(0.12, 0.35)
	if c.r.Float64() < 0.005 {
		d += c.r.ExpFloat64() * 4 // a packet is sent again
	}
	if c.zones != nil {
		d += c.zones[a%3] + c.zones[b%3]
	}
	if c.oneWay && a < b {
		d *= 3
	}
	return d
}

// ask is how long a request takes from node to node.
func (c *simulated) ask(a, b int) float64 {
	d := c.travel(a, b)
	if c.slowLink && b == 1 && a != b {
		d += 5 + 15*c.r.Float64()
	}
	return d
}

func (c *simulated) store(n int) float64 {
	d := c.logNormal(0.9, 0.45)
	if c.r.Float64() < 0.01 {
		d += c.r.ExpFloat64() * 10
	}
	if n == 1 && c.slowDisk {
		d *= 20
	}
	return d
}

func (c *simulated) isDown(n int) bool { return c.down && n == 1 }

// put is a write: when each replica has it, and when its coordinator knows that, in ms since it was sent.
type put struct {
	at       int
	replicas []int
	has      []float64
	acks     []float64
}

func (c *simulated) write() (p put) {
	first := c.r.IntN(c.members)
	for i := range c.n {
		p.replicas = append(p.replicas, (first+i)%c.members)
	}
	for p.at = p.replicas[c.r.IntN(c.n)]; c.isDown(p.at); {
		p.at = p.replicas[c.r.IntN(c.n)]
	}
	still := make([]float64, c.members)
	for _, n := range p.replicas {
		if c.r.Float64() < c.pauses {
			still[n] = c.r.Float64() * 50
		}
	}
	for _, n := range p.replicas {
		has := c.ask(p.at, n) + c.store(n) + still[n]
		ack := max(has+c.travel(n, p.at), still[p.at])
		if c.isDown(n) {
			has, ack = math.Inf(1), 3+c.r.Float64() // a fallback acknowledges
		}
		p.has, p.acks = append(p.has, has), append(p.acks, ack)
	}
	return p
}

func node(n int) ring.NodeID { return ring.NodeID{byte(n + 1)} }

func ms(x float64) time.Duration { return time.Duration(x * float64(time.Millisecond)) }

func (c *simulated) zone(n int) string {
	if c.zones == nil {
		return ""
	}
	return fmt.Sprint(n % 3)
}

// learn is what the members have measured: averages of replica reads, and sampled writes.
func (c *simulated) learn(samples int) (members []Member, writes []Write) {
	for a := range c.members {
		if c.isDown(a) {
			continue
		}
		m := Member{ID: node(a), Zone: c.zone(a), Ways: map[ring.NodeID]time.Duration{}}
		for b := range c.members {
			average := 0.0
			for range 40 {
				average += (c.ask(a, b) + c.travel(b, a) + 0.02 - average) / 4
			}
			if a != b {
				m.Ways[node(b)] = ms(average)
			}
		}
		members = append(members, m)
	}
	for range samples {
		p := c.write()
		x := Write{Coordinator: node(p.at), W: 1}
		for i, n := range p.replicas {
			x.Replicas = append(x.Replicas, Replica{node(n), ms(p.acks[i]), c.isDown(n)})
		}
		writes = append(writes, x)
	}
	return members, writes
}

// truth is how many reads miss the write when their client waits t ms after its answer.
func (c *simulated) truth(m *Model, r, w int, t float64) float64 {
	const reads = 6_000
	stale := 0
	for range reads {
		p := c.write()
		x := c.r.IntN(c.members)
		for c.isDown(x) || c.from == SameZone && x%3 != p.at%3 {
			x = c.r.IntN(c.members)
		}
		acks := slices.Sorted(slices.Values(p.acks))
		begin := acks[w-1] + t + c.travel(p.at, x)
		var order []int
		for i, n := range p.replicas {
			if !c.isDown(n) {
				order = append(order, i)
			}
		}
		rank := func(i int) time.Duration {
			switch n := p.replicas[i]; {
			case n == x:
				return -1
			case c.zone(n) != c.zone(x):
				return m.way(node(x), node(n)) + otherZone
			default:
				return m.way(node(x), node(n))
			}
		}
		slices.SortFunc(order, func(i, j int) int { return int(rank(i) - rank(j)) })
		missed := true
		for _, i := range order[:min(r, len(order))] {
			missed = missed && begin+c.ask(x, p.replicas[i]) < p.has[i]
		}
		if missed {
			stale++
		}
	}
	return float64(stale) / reads
}

// The prediction is off by one percentage point on average and by seven at most.
func TestPredictionAgainstTheTruth(t *testing.T) {
	tier.Heavy(t)
	for _, c := range simulatedClusters() {
		t.Run(c.name, func(t *testing.T) {
			c.r = rand.New(rand.NewPCG(1, 2))
			m := NewModel(c.learn(1500))
			sum, points := 0.0, 0
			for _, q := range [][2]int{{1, 1}, {1, 2}, {2, 1}} {
				curve := m.Curve(q[0], q[1], c.from)
				for _, after := range []float64{0, 0.2, 0.5, 1, 2, 5, 20, 50, 200} {
					truth, predicted := c.truth(m, q[0], q[1], after), curve.Stale(ms(after))
					off := 100 * math.Abs(truth-predicted)
					if off > 7 {
						t.Errorf("r=%d w=%d after %v ms: %.1f %% are stale, predicted are %.1f %%", q[0], q[1], after, 100*truth, 100*predicted)
					}
					sum, points = sum+off, points+1
				}
			}
			if mean := sum / float64(points); mean > 1 {
				t.Errorf("off by %.2f points on average", mean)
			} else {
				t.Logf("off by %.2f points on average", mean)
			}
		})
	}
}

// Another n than the measured one is an estimate, off by three points at most.
func TestAnotherN(t *testing.T) {
	measured := simulated{members: 6, n: 3, r: rand.New(rand.NewPCG(3, 4))}
	members, writes := measured.learn(1500)
	for _, n := range []int{2, 5} {
		other := simulated{members: 6, n: n, r: measured.r}
		m := NewModel(members, Resize(writes, n, measured.r.IntN))
		if len(m.writes) < 1400 {
			t.Fatalf("n=%d: only %d of 1500 writes", n, len(m.writes))
		}
		for w := 1; w <= n; w++ {
			curve := m.Curve(1, w, AnyNode)
			for _, after := range []float64{0, 1, 5} {
				truth, predicted := other.truth(m, 1, w, after), curve.Stale(ms(after))
				if math.Abs(truth-predicted) > 0.04 {
					t.Errorf("n=%d w=%d after %v ms: %.3f are stale, predicted are %.3f", n, w, after, truth, predicted)
				}
			}
		}
	}
}

func TestCurve(t *testing.T) {
	c := Curve{ms(-1), ms(1), ms(2), ms(10)}
	for after, want := range map[float64]float64{0: 0.75, 1: 0.5, 1.5: 0.5, 9: 0.25, 10: 0, 11: 0} {
		if got := c.Stale(ms(after)); got != want {
			t.Errorf("after %v ms: %v, want %v", after, got, want)
		}
	}
	for share, want := range map[float64]time.Duration{0: 0, 0.25: ms(1), 0.5: ms(2), 0.99: ms(10), 1: ms(10)} {
		if got := c.Fresh(share); got != want {
			t.Errorf("for %v of the reads after %v, want %v", share, got, want)
		}
	}
	if (Curve)(nil).Stale(0) != 0 || (Curve)(nil).Fresh(0.5) != 0 {
		t.Error("an empty curve")
	}
}

func TestNothingIsKnown(t *testing.T) {
	m := NewModel([]Member{{ID: node(0)}}, []Write{{Coordinator: node(5), W: 1, Replicas: []Replica{{Node: node(5), Acked: 1}}}})
	if c := m.Curve(1, 2, AnyNode); len(c) != 0 {
		t.Errorf("w is more than n: %v", c)
	}
	if c := m.Curve(1, 1, SameNode); len(c) != 0 {
		t.Errorf("the coordinator is no member any more: %v", c)
	}
	if c := m.Curve(1, 1, AnyNode); len(c) != 1 {
		t.Errorf("no way is known: %v", c)
	}
}
