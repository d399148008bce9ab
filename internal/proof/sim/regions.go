package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// The regions. In schedules with two founding regions, tokyo comes later.
const (
	nyc    = "nyc"
	london = "london"
	tokyo  = "tokyo"
)

var allRegions = []string{nyc, london, tokyo}

// roundTrip is the time between two regions, there and back.
func roundTrip(a, b string) time.Duration {
	switch {
	case a == b:
		return 0
	case a == tokyo || b == tokyo:
		return 150 * time.Millisecond
	}
	return 70 * time.Millisecond
}

// drawRegions draws a cluster of several regions. It keeps the faults that assume nothing about the owners of keys.
func (p *Plan) drawRegions(r *rand.Rand) {
	p.Faults = slices.DeleteFunc(p.Faults, func(name string) bool {
		general := slices.ContainsFunc(faults[:secondFaults], func(f fault) bool { return f.name == name })
		if !general && name != "contest" {
			delete(p.strength, name)
		}
		return p.strength[name] == 0
	})
	for _, name := range []string{"regioncut", "shortcuts", "slowlinks", "stray"} {
		if r.IntN(100) < 60 || name == "regioncut" {
			p.addFault(name, 2+r.IntN(6))
		}
	}
	p.addFault("regiondown", 1)
	p.Gap = min(p.Gap, 8*time.Second)
	p.Frail, p.OS, p.Losses, p.LeastW, p.Changes, p.changes = "", false, 0, 0, nil, map[string]int{}
	p.Parts, p.Clients, p.Length = min(p.Parts, 16), max(p.Clients, 4), min(p.Length, 100*time.Second)
	p.ChangeGap, p.Operators = time.Duration(2+r.IntN(8))*time.Second, 1+r.IntN(3)
	founders, spares := slices.Repeat(allRegions, 3), []string(nil)
	switch x := r.IntN(100); {
	case x < 12: // the members stay
		founders = slices.Repeat(allRegions[:2], 4)
	case x < 24:
		p.Least = false // a write with w=1 may be in any region alone
		p.addChange("region lost", 1)
	case x < 48:
		spares = allRegions[:2]
		p.drawRegionChanges(r)
	default:
		founders, spares = slices.Repeat(allRegions[:2], 3), []string{tokyo, tokyo, allRegions[r.IntN(3)]}
		p.drawRegionChanges(r)
	}
	p.Nodes, p.Spares, p.Regions = len(founders), len(spares), slices.Concat(founders, spares)
}

// compresses reports whether a machine compresses its links to other regions. Encoders take time and memory, so only every fourth
// schedule has them, and every fourth machine goes without. It draws nothing, so that seeds keep their schedules.
func (p *Plan) compresses(machine int) bool { return p.Seed%4 == 1 && machine%4 != 0 }

// drawRegionChanges draws changes of members and regions. Either members leave or one loses its disk, never both: a region
// that has shrunk to one member acknowledges local writes with one copy.
func (p *Plan) drawRegionChanges(r *rand.Rand) {
	p.addChange("region add", 3)
	p.addChange("region drop", 3)
	choice := []string{"join", "update", "cancel", "number", "leave"}
	if r.IntN(100) < 40 {
		p.Losses, p.LeastW = 1, 2
		choice = append(choice[:4], "remove", "wipe")
	}
	for _, name := range choice {
		if r.IntN(100) < 65 {
			p.addChange(name, 1+r.IntN(2))
		}
	}
}

// in returns the machines of a region.
func (w *world) in(region string) []*member {
	return slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return m.region != region })
}

// founding reports whether a machine's region has founders. Only these regions are sure to have three members.
func (m *member) founding() bool {
	return m.region == "" || slices.Contains(m.w.plan.Regions[:m.w.plan.Nodes], m.region)
}

// border returns the links that leave a region, and those that enter it.
func (w *world) border(region string) (out, in []link) {
	for _, a := range w.in(region) {
		for _, b := range w.members {
			if b.region != region {
				out, in = append(out, link{a.name, b.name}), append(in, link{b.name, a.name})
			}
		}
	}
	return out, in
}

// stretch makes the links between regions so many times as long as they are.
func (w *world) stretch(times int) {
	far := map[link]time.Duration{}
	for _, a := range w.members {
		for _, b := range w.members {
			far[link{a.name, b.name}] = time.Duration(times) * roundTrip(a.region, b.region) / 2
		}
	}
	w.fabric.setDistances(far)
}

// cutBorder cuts a region off, in both directions or in one, as the die says.
func (s *strike) cutBorder(die int) (heal func()) {
	region := s.order[0].region
	out, in := s.w.border(region)
	way := int(4 * s.dice[die])
	s.w.count(s.name, "%s, %s", region, []string{"out", "in", "both ways", "both ways"}[way])
	return s.w.cut([][]link{out, in, slices.Concat(out, in), slices.Concat(out, in)}[way]...)
}

func (s *strike) regionCut() {
	heal := s.cutBorder(0)
	s.wait(1, 5*time.Second, time.Minute)
	heal()
}

// shortCuts end at about the time at which gossip declares members dead.
func (s *strike) shortCuts() {
	for i := range 4 {
		heal := s.cutBorder(i)
		s.wait(i+4, 500*time.Millisecond, 8*time.Second)
		heal()
		s.wait(i+1, 0, 4*time.Second)
	}
}

// regionDown cuts the power of a whole region.
func (s *strike) regionDown() {
	s.order = s.w.in(s.order[0].region)
	s.crash(len(s.order))
}

func (s *strike) slowLinks() {
	times := 2 + int(10*s.dice[0])
	s.w.count(s.name, "%d times", times)
	s.w.stretch(times)
	s.wait(1, 5*time.Second, 30*time.Second)
	s.w.stretch(1)
}

// stray separates a member from its own region only. Far primaries then store its writes, and must not count as near ones.
func (s *strike) stray() {
	m := s.order[0]
	var ls []link
	for _, o := range s.w.in(m.region) {
		if o != m {
			ls = append(ls, link{m.name, o.name}, link{o.name, m.name})
		}
	}
	s.w.count(s.name, "%s", m.name)
	heal := s.w.cut(ls...)
	defer heal()
	i := slices.IndexFunc(s.order, func(o *member) bool { return o != m && o.region == m.region })
	if i < 0 || s.w.workload == nil {
		s.wait(1, 10*time.Second, 40*time.Second)
		return
	}
	// The rest of the region reaches no other one, so that no write gets around the cut.
	out, in := s.w.border(m.region)
	rest := slices.DeleteFunc(slices.Concat(out, in), func(l link) bool { return l.from == m.name || l.to == m.name })
	defer s.w.cutStreams(rest...)()
	s.wait(1, time.Second, 10*time.Second)
	s.w.readKeys(s.order[i], s.w.writeKeys(m))
	s.w.readKeys(m, s.w.writeKeys(s.order[i]))
}

// writeKeys writes a few new keys strictly at a member, and returns them.
func (w *world) writeKeys(at *member) (keys []string) {
	for range 4 {
		keys = append(keys, w.workload.Guest().Key(bucketSiblings, func(string) bool { return true }))
	}
	w.writeAll(workload.Wish{At: at.asNode(), Strict: true}, keys)
	return keys
}

// readKeys reads keys strictly at a member.
func (w *world) readKeys(at *member, keys []string) {
	var all sync.WaitGroup
	for _, key := range keys {
		all.Go(func() {
			w.workload.Guest().Read(workload.Wish{At: at.asNode(), Bucket: bucketSiblings, Key: key, Strict: true})
		})
	}
	all.Wait()
}

// addRegion starts the spare machines of a region, and asks for copies in it. That changes nothing if the region has them.
func (s *strike) addRegion() {
	region := tokyo
	if s.coin(0) {
		region = s.order[0].region
	}
	(&strike{w: s.w, name: "joins", order: s.w.in(region), dice: s.dice}).join(3)
	s.wait(1, 0, 15*time.Second)
	s.changeRegion("add", region)
}

// dropRegion takes the copies away from a region, whose members go on serving clients. Half of the time it gets copies again soon.
func (s *strike) dropRegion() {
	m := s.someone(nil)
	if s.coin(4) {
		s.dropAlone(m)
	} else {
		s.changeRegion("drop", m.region)
	}
	if s.coin(0) {
		s.wait(1, 0, 20*time.Second)
		s.changeRegion("add", m.region)
	}
}

// dropAlone drops the region of m while it alone holds some writes, because the disks of all other regions are full.
func (s *strike) dropAlone(m *member) {
	leaveFar := func(free uint64) {
		for _, o := range s.w.members {
			if o.region != m.region {
				o.set(func() { o.free = free })
			}
		}
	}
	leaveFar(1 << 30)
	time.Sleep(6 * time.Second)
	keys := s.w.writeKeys(m)
	s.changeRegion("drop", m.region)
	s.wait(1, 15*time.Second, 30*time.Second)
	s.w.readKeys(m, keys)
	leaveFar(diskFree)
}

// changeRegion asks several times, because nodes refuse while another change is under way.
func (s *strike) changeRegion(action, region string) {
	via := s.someone(nil)
	s.during(func() {
		for range 5 {
			if epoch := s.w.ask(via, s.patience(), action+"-region/"+region); epoch > 0 {
				s.w.count("region "+action, "%s in epoch %d", region, epoch)
				return
			}
			s.wait(2, time.Second, 4*time.Second)
		}
	}, via)
}

// loseRegion destroys one region of three with its disks, once in a run, and removes its members together.
func (s *strike) loseRegion() {
	s.w.mu.Lock()
	fallen := s.w.fallen
	s.w.fallen = true
	s.w.mu.Unlock()
	if fallen {
		return
	}
	s.wait(0, 10*time.Second, 40*time.Second)
	region := s.order[0].region
	ms := s.w.in(region)
	for _, m := range ms {
		for !m.hold() {
			time.Sleep(time.Second)
		}
	}
	s.w.count(s.name, "%s", region)
	var ids []string
	for _, m := range ms {
		ids = append(ids, m.id())
		s.w.breach(m.crash(s.coin(1)))
		m.set(func() { m.use = lost })
	}
	s.w.history.Lose(checker.Loss{At: s.w.workload.Since(), Nodes: len(ms), Region: region})
	s.wait(2, 0, 30*time.Second)
	for i := 0; i < 60 && s.w.ask(s.someone(nil), s.patience(), "remove/"+strings.Join(ids, ",")) == 0; i++ {
		s.wait(3, time.Second, 10*time.Second)
	}
}

// regionalCopies returns the number of primaries of a key. It fails unless each region that holds any copies holds three of
// each key, or one on each member.
func (w *world) regionalCopies() (copies int, err error) {
	var t table
	body, err := get(w.observer, w.present()[0].url()+"/cluster/ring")
	if err == nil {
		err = json.Unmarshal([]byte(body), &t)
	}
	if err != nil {
		return 0, err
	}
	regionOf, members := map[string]string{}, map[string]int{}
	for _, m := range w.present() {
		regionOf[m.id()] = m.region
		members[m.region]++
	}
	for p := range t.Partitions {
		held := map[string]int{}
		for _, id := range t.ids(p) {
			held[regionOf[id]]++
		}
		for region, n := range held {
			if n != min(3, members[region]) || len(t.Owners[p]) != len(t.Owners[0]) {
				return 0, fmt.Errorf("partition %d has the copies %v, with the members %v", p, held, members)
			}
		}
	}
	return len(t.Owners[0]), nil
}
