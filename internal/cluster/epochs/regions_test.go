package epochs

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// regional returns a cluster with a and b in nyc, c and d in london, and e in tokyo. The given regions hold copies.
func regional(n int, holding ...string) State {
	l := founded("abcde")
	l.N, l.Regions = n, holding
	for i, region := range []string{"nyc", "nyc", "london", "london", "tokyo"} {
		l.Members[i].Region = region
	}
	return First(l)
}

func TestPlansOfRegions(t *testing.T) {
	add := func(region string) Request { return Request{Action: ActionAddRegion, Region: region} }
	drop := func(region string) Request { return Request{Action: ActionDropRegion, Region: region} }
	remove := func(names string) Request { return Request{Action: ActionRemove, Node: names} }
	one, two := regional(2, "nyc"), regional(2, "london", "nyc")
	dropping := after(t, two, planner("a", ""), drop("london"))
	wide := regional(2, "london", "nyc")
	wide.Layouts[0].Buckets = []ring.BucketN{{Bucket: "wide", N: 6}}
	for _, c := range []struct {
		s                State
		dead             string
		req              Request
		holding, refusal string
	}{
		{two, "", add("tokyo"), "london nyc tokyo", ""},
		{two, "", add("nyc"), "", "holds copies already"},
		{two, "", add("paris"), "", "the members are in london, nyc, tokyo"},
		{two, "", add("Tokyo"), "", `as "tokyo"`},
		{regional(6, "london", "nyc"), "", add("tokyo"), "", "makes 18 copies"},
		{wide, "", add("tokyo"), "", "give bucket wide a lower n"},
		{two, "", drop("london"), "nyc", ""},
		{two, "", drop("tokyo"), "", "holds no copies"},
		{one, "", drop("nyc"), "", "the only one"},
		{dropping, "", Request{Action: ActionCancel}, "london nyc", ""},
		{two, "cd", remove("c,d"), "nyc", ""},
		{two, "c", remove("c,d"), "", "d answers"},
		{two, "c", remove("c,c"), "", "named twice"},
		{one, "ab", remove("a,b"), "", "no member that holds copies"},
		{dropping, "ab", remove("a,b"), "london", ""}, // london still has everything
		{dropping, "ab", Request{Action: ActionRemove, Node: "a,b", Force: true}, "london", ""},
		{regional(2, "tokyo"), "", Request{Action: ActionLeave, Node: "e"}, "", "no member that holds copies"},
		{two, "", Request{Action: ActionBucket, Bucket: "b", N: 3}, "", "the largest region that holds copies has 2"},
		{two, "", Request{Action: ActionBucket, Bucket: "b", N: 8}, "", "use n=7 or less"},
		{two, "", Request{Action: ActionJoin, Node: "f"}, "", "region of the new node is missing"},
		{two, "", Request{Action: ActionJoin, Node: "f", Region: "paris"}, "london nyc", ""},
	} {
		l, err := planner("e", c.dead).Next(c.req, c.s.Layouts)
		switch {
		case c.refusal != "":
			if !errors.Is(err, ErrRequest) || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: %v, want %q", c.req, err, c.refusal)
			}
		case err != nil || strings.Join(l.HoldingRegions(), " ") != c.holding:
			t.Errorf("%s: %v hold copies, want %s (%v)", c.req, l.HoldingRegions(), c.holding, err)
		}
	}
}

func TestAReplacementHasTheRegionAndTheProgram(t *testing.T) {
	for _, c := range []struct {
		region  string
		able    bool
		refusal string
	}{{"nyc", true, ""}, {"london", true, "--region nyc"}, {"", true, "--region nyc"}, {"nyc", false, "update or start b first"}} {
		p := planner("a", "b")
		p.Newcomer = func(string) (*Newcomer, error) { return &Newcomer{ID: id("new"), Weight: 1, Region: c.region}, nil }
		p.Regions = func(n ring.NodeID) bool { return c.able && n == id("new") } // the members have shown that they can
		_, err := p.Next(Request{Action: ActionReplace, Node: "b"}, regional(2).Layouts)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A key has 2, 2 and 1 primaries in the three regions.
func TestALostRegionAndStrongBuckets(t *testing.T) {
	for _, c := range []struct {
		holding []string
		lost    string
		atRisk  []string
	}{
		{nil, "a,b", nil},
		{[]string{"london", "nyc"}, "a,b", nil}, // each majority of 4 has a member in london
		{[]string{"nyc", "tokyo"}, "a,b", []string{"locks"}},
	} {
		s := regional(2, c.holding...)
		s.Layouts[0].Strong = []string{"locks"}
		next := after(t, s, planner("e", c.lost), Request{Action: ActionRemove, Node: c.lost}).Newest()
		if got, err := StrongAtRisk(s.Layouts, *next); err != nil || !slices.Equal(got, c.atRisk) {
			t.Errorf("%+v: %v, %v", c, got, err)
		}
	}
}
