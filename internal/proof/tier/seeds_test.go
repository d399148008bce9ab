package tier

import (
	"slices"
	"testing"
)

func TestSeedsDependOnlyOnTheEnvironment(t *testing.T) {
	all := []uint64{5, 6, 7}
	if Race {
		all = all[:1]
	}
	for _, c := range []struct {
		seed, require string
		n             int
		want          []uint64
	}{
		{"", "", 24, []uint64{0, 1, 2}},
		{"", "", 3, []uint64{0}},
		{"70", "curl", 16, []uint64{70, 71}},
		{"5", "curl,heavy", 3, all},
	} {
		t.Setenv("DUNLIN_SEED", c.seed)
		t.Setenv("DUNLIN_REQUIRE", c.require)
		if got := slices.Collect(Seeds(c.n)); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
