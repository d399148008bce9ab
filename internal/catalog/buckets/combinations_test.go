package buckets

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/proof/testnet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// combinedPatches returns a patch for each combination of the properties that release 0.5 knows.
func combinedPatches() []Patch {
	patches := []Patch{{}, {R: new("2"), W: new("all")}, {R: new("local")}, {R: new("1"), W: new("each")}}
	for _, add := range []func(*Patch){
		func(c *Patch) { c.Conflict = new(LWW) },
		func(c *Patch) { c.TTL = new(time.Hour) },
		func(c *Patch) { c.Session = new(true) },
		func(c *Patch) { c.Type = new("set") },
		func(c *Patch) { c.Changes = new(MaxChanges) },
		func(c *Patch) { c.Strict = new(true) },
		func(c *Patch) { c.MaxSize = new(int64(20 << 30)) },
	} {
		for _, c := range patches {
			add(&c)
			patches = append(patches, c)
		}
	}
	return patches
}

// Release 0.5 made the golden sum. The sum covers what a node stores for each combination of properties, and the records and digests
// that the node sends to a member which lacks one feature.
func TestAllCombinationsKeepTheirBytes(t *testing.T) {
	const golden = "4ffc9a850e847a0aa440d005164238cc"
	sum := sha256.New()
	for _, patch := range combinedPatches() {
		var lacks Feature
		net, member := testnet.New(1), ring.NodeID{2}
		d := net.Deps(1)
		g, err := New(Deps{
			Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Stamp: func() vclock.Stamp { return 1 },
			Outdated: func(f Feature) []ring.NodeID { return map[Feature][]ring.NodeID{lacks: {member}}[f] },
		})
		if err != nil {
			t.Fatal(err)
		}
		_, err = g.SetLive(t.Context(), "b", patch)
		if refused := patch.Conflict != nil && patch.Type != nil; refused != (err != nil) {
			t.Fatalf("refused: %v, want %v", err, refused)
		}
		fmt.Fprintln(sum, net.Disk(1).Data)
		for _, lacks = range []Feature{"", Sessions, Types, Feeds, Regions, StrictQuorums, Quotas} {
			for _, endpoint := range []string{"buckets.all", "buckets.digest"} {
				answer, err := g.Handlers()[endpoint](t.Context(), member, spread.AfterBytes(""))
				if err != nil {
					t.Fatal(err)
				}
				fmt.Fprintln(sum, answer)
			}
		}
	}
	if got := fmt.Sprintf("%x", sum.Sum(nil)[:16]); got != golden {
		t.Errorf("the sum is %s, want %s: nodes of two releases would disagree", got, golden)
	}
}
