package giveup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/proof/property"
	"github.com/dunlindb/dunlin/ring"
)

func id(i int) ring.NodeID { return ring.NodeID{byte(i)} }

func member(i int) ring.Member { return ring.Member{ID: id(i), Name: fmt.Sprint("n", i), Weight: 1} }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// scene is a cluster whose member n1 is dead. All other members agree to give it up, unless a field says otherwise.
type scene struct {
	zones    string // a letter for each member; "-": no zone
	n        int    // 0: three
	region   string // of n1, which then holds no copies
	bucketN  int
	underWay *ring.Change
	n2       func(*survey.Member)
	spares   []func(*survey.Member) // n20, n21 and so on
}

func (s scene) survey() survey.Result {
	l := ring.Layout{Cluster: "test", ClusterID: [16]byte{1}, Epoch: 1, Partitions: 16, N: 3}
	if s.n > 0 {
		l.N = s.n
	}
	for i, zone := range s.zones {
		m := member(i + 1)
		m.Zone = strings.Trim(string(zone), "-")
		l.Members = append(l.Members, m)
	}
	change := ring.Change{Strong: []string{"locks"}, BucketN: map[string]int{"own": s.bucketN}}
	if s.region != "" {
		l.Members[0].Region = s.region
		change.Join, l.Members = l.Members[:1], l.Members[1:]
	}
	l = must(l.Next(change))
	rings := []*ring.Ring{must(ring.New(l, l.N))}
	if s.underWay != nil {
		l = must(l.Next(*s.underWay))
		rings = append(rings, must(ring.New(l, l.N)))
	}
	r := survey.Result{Epochs: must(ring.NewEpochs(rings, l.Epoch, l.Removed))}
	r.Members, r.Waiting = map[ring.NodeID]survey.Member{}, map[ring.NodeID]survey.Member{}
	for _, m := range r.Epochs.Members() {
		said := survey.Member{Name: m.Name}
		said.Disk = &survey.Disk{Data: 10 << 30, Room: 100 << 30}
		said.Healing = &survey.Healing{Epoch: l.Epoch, Misses: []ring.NodeID{id(1)}, Compared: true}
		if m.ID == id(1) || l.IsRemoved(m.ID) {
			said.Report = survey.Report{Doubts: map[survey.Reason][]int{survey.Silent: nil}}
		} else if m.ID == id(2) && s.n2 != nil {
			s.n2(&said)
		}
		r.Members[m.ID] = said
	}
	for i, edit := range s.spares {
		said := survey.Member{Name: member(20 + i).Name}
		said.Disk, said.Healing = &survey.Disk{Room: 100 << 30}, &survey.Healing{Weight: 1, Partitions: 16}
		edit(&said)
		r.Waiting[id(20+i)] = said
	}
	return r
}

type edit = func(*survey.Member)

func plain(*survey.Member)       {}
func cramped(m *survey.Member)   { m.Disk.Room = 1 << 30 }
func released(m *survey.Member)  { m.Healing, m.Disk = nil, nil }
func restarted(m *survey.Member) { m.Healing.Voteless = true }
func inZone(zone string) edit    { return func(m *survey.Member) { m.Healing.Zone = zone } }
func called(name string) edit    { return func(m *survey.Member) { m.Name = name } }
func doubts(r survey.Reason) edit {
	return func(m *survey.Member) { m.Doubts = map[survey.Reason][]int{r: {0}} }
}
func four(n2 edit) scene         { return scene{zones: "----", n2: n2} }
func three(spares ...edit) scene { return scene{zones: "---", spares: spares} }

func TestGuards(t *testing.T) {
	for name, c := range map[string]struct {
		scene
		guard Guard
	}{
		"a released member": {four(released), Setting},
		"a pause":           {four(func(m *survey.Member) { m.Healing.Paused = true }), Paused},
		"two are down":      {four(doubts(survey.Silent)), Several},
		"one hears it":      {four(func(m *survey.Member) { m.Healing.Misses = nil }), Disputed},
		"one misses more":   {four(func(m *survey.Member) { m.Healing.Misses = []ring.NodeID{id(1), id(3)} }), Disputed},
		"not ready":         {four(doubts(survey.NotReady)), Unsound},
		"stalled":           {four(doubts(survey.DiskStalled)), Unsound},
		"failing":           {four(doubts(survey.DiskFailing)), Unsound},
		"full":              {four(doubts(survey.DiskFull)), Unsound},
		"damaged":           {scene{zones: "---", n2: doubts(survey.Damaged)}, OnlyCopy},
		"stopping":          {four(func(m *survey.Member) { m.Stopping = true }), Unsound},
		"a later epoch":     {four(func(m *survey.Member) { m.Healing.Epoch++ }), Unsound},
		"hints":             {four(func(m *survey.Member) { m.Healing.Hints = true }), Hints},
		"not compared":      {four(func(m *survey.Member) { m.Healing.Compared = false }), Uncompared},
		"no room":           {four(cramped), Room},

		"an earlier removal": {scene{zones: "-----", underWay: &ring.Change{Remove: []ring.NodeID{id(5)}}}, Restoring},
		"a restart":          {scene{zones: "---", n2: restarted, spares: []edit{plain}}, Votes},
		"two members":        {scene{zones: "--", spares: []edit{plain}}, Votes},
		"n=1":                {scene{zones: "----", bucketN: 1, spares: []edit{plain}}, OnlyCopy},
		"n=5":                {scene{zones: "-----", bucketN: 5}, Replicas},
		"two would be left":  {scene{zones: "---", n: 2}, Replicas},
		"another one leaves": {scene{zones: "----", underWay: &ring.Change{Leave: []ring.NodeID{id(4)}}}, Replicas},
		"a region of one":    {scene{zones: "----", region: "far"}, Region},
		"a zone of one":      {scene{zones: "abbcc"}, Zone},
		"a fourth zone":      {scene{zones: "abcd"}, Zone},
		"a spare elsewhere":  {scene{zones: "abc", spares: []edit{inZone("b"), plain}}, Zone},

		"no spare":            {three(), Replicas},
		"a spare that stops":  {three(func(m *survey.Member) { m.Stopping = true }), Replicas},
		"a sick spare":        {three(func(m *survey.Member) { m.Healing.BadDisk = true }), Spare},
		"a small spare":       {three(cramped), Room},
		"a released spare":    {three(released), Spare},
		"a spare of n2":       {three(called("n2")), Spare},
		"a spare, no fsync":   {three(func(m *survey.Member) { m.NoFsync = true }), Spare},
		"a spare, partitions": {three(func(m *survey.Member) { m.Healing.Partitions = 8 }), Spare},
	} {
		if v := Decide(c.survey()); v.Due() || v.Hold == nil || v.Hold.Guard != c.guard {
			t.Errorf("%s: %+v, want %s", name, v.Hold, c.guard)
		}
	}
}

func TestHarmlessCases(t *testing.T) {
	for name, c := range map[string]struct {
		scene
		members string
	}{
		"hints for the dead member": {four(doubts(survey.Hints)), "n2, n3, n4"},
		"not compared with it":      {four(doubts(survey.Uncompared)), "n2, n3, n4"},
		"a restart among five":      {scene{zones: "-----", n2: restarted}, "n2, n3, n4, n5"},
		"n=2":                       {scene{zones: "----", bucketN: 2}, "n2, n3, n4"},
		"a zone of two":             {scene{zones: "aabc"}, "n2, n3, n4"},
		"no room, but a spare":      {scene{zones: "----", n2: cramped, spares: []edit{plain}}, "n2, n20, n3, n4"},
		"the second spare fits":     {three(cramped, plain), "n2, n21, n3"},
		"the namesake goes first":   {scene{zones: "abc", spares: []edit{inZone("a"), called("n1")}}, "n1, n2, n3"},
		"then the zone":             {scene{zones: "abc", spares: []edit{inZone("d"), inZone("a")}}, "n2, n21, n3"},
		"a join waits for it":       {scene{zones: "---", underWay: &ring.Change{Join: []ring.Member{member(4)}}}, "n2, n3, n4"},
		"it was leaving":            {scene{zones: "----", underWay: &ring.Change{Leave: []ring.NodeID{id(1)}}}, "n2, n3, n4"},
	} {
		if v := Decide(c.survey()); !v.Due() || !v.Next.IsRemoved(id(1)) || epochs.Names(v.Next) != c.members {
			t.Errorf("%s: %+v with %s, want %s", name, v.Hold, epochs.Names(v.Next), c.members)
		}
	}
}

func TestTheLongestWaitCounts(t *testing.T) {
	v := Decide(four(func(m *survey.Member) { m.Healing.Left, m.Healing.Compared = time.Minute, false }).survey())
	if v.Due() || v.Hold != nil || v.Left != time.Minute {
		t.Errorf("%+v with %v left", v.Hold, v.Left)
	}
}

func TestAHealingPassesTheRulesOfManualChanges(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := scene{
			zones: rapid.StringMatching(`-{3,6}|[abc]{3,7}`).Draw(t, "zones"),
			n:     rapid.IntRange(1, 4).Draw(t, "n"), bucketN: rapid.IntRange(0, 5).Draw(t, "bucket"),
			spares: []edit{inZone("a"), plain}[:rapid.IntRange(0, 2).Draw(t, "spares")],
			underWay: rapid.SampledFrom([]*ring.Change{
				nil, nil, {Join: []ring.Member{member(9)}}, {Leave: []ring.NodeID{id(2)}}, {Remove: []ring.NodeID{id(2)}},
			}).Draw(t, "change"),
		}
		found := s.survey()
		v := Decide(found)
		if !v.Due() {
			return
		}
		var state epochs.State
		for _, r := range found.Epochs.Rings() {
			state.Layouts = append(state.Layouts, r.Layout())
		}
		if err := errors.Join(state.MayPropose(v.Next), epochs.KeepsStrong(state.Layouts, v.Next)); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(v.Next.Removed, []ring.NodeID{id(1)}) || len(v.Next.Lineages) > 0 {
			t.Fatalf("the next layout removes %v, with the lineages %v", v.Next.Removed, v.Next.Lineages)
		}
	})
}
