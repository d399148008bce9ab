package lastdrop

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/testnet"
)

func TestEachDropIsLaterAtEveryNode(t *testing.T) {
	network, noon := testnet.New(3), time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	start := func(i int, now time.Time) *Registry {
		r, err := New(network.Deps(i), func() time.Time { return now })
		if err != nil {
			t.Fatal(err)
		}
		network.Serve(i, r.Handlers())
		return r
	}
	right, slow, away := start(1, noon), start(2, noon.Add(-time.Hour)), start(3, noon)
	network.Cut(true, 3)
	for _, r := range []*Registry{right, slow} {
		if err := r.Record(t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
	}
	network.Cut(true)
	away.Sync(t.Context())
	for i := 1; i <= 3; i++ {
		restarted := start(i, noon)
		if at, _ := restarted.At("b"); at.Sub(noon) != time.Millisecond {
			t.Errorf("node %d: dropped at %s", i, at)
		}
		if _, known := restarted.At("other"); known {
			t.Errorf("node %d knows a drop of another bucket", i)
		}
	}
}

func TestANodeThatWasAwayAsksForAReset(t *testing.T) {
	network := testnet.New(2)
	var nodes []*Resets
	for i := 1; i <= 2; i++ {
		r, err := NewResets(network.Deps(i))
		if err != nil {
			t.Fatal(err)
		}
		network.Serve(i, r.Handlers())
		nodes = append(nodes, r)
	}
	network.Cut(true, 2)
	if err := nodes[0].Record(t.Context(), "b", 5); err != nil {
		t.Fatal(err)
	}
	network.Cut(true)
	if away := nodes[1]; !away.Covers(t.Context(), "b", 5) || away.Covers(t.Context(), "b", 6) || away.Covers(t.Context(), "other", 0) {
		t.Errorf("the node holds %v", away.All())
	}
}

func TestTheFormatStays(t *testing.T) {
	if got := hex.EncodeToString(record{"b", 5}.Bytes()); got != "9301a16205" {
		t.Error(got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(record{"b", 5}.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parse(b); err == nil {
			if again, err := parse(r.Bytes()); err != nil || again != r {
				t.Errorf("%+v became %+v, %v", r, again, err)
			}
		}
	})
}
