package checker

import (
	"testing"
	"time"
)

func local(region string) Operation { return Operation{Strict: true, W: 2, Region: region} }

func each(region string) Operation { return Operation{Strict: true, W: 2, Region: region, Each: true} }

func in(region string, o *Operation) *Operation {
	o.Region = region
	return o
}

func TestALocalReadSeesItsRegionAndWritesToEach(t *testing.T) {
	blind := Operation{Strict: true, Blind: true}
	lostRegion := []Loss{{At: 5 * time.Second, Nodes: 3, Region: "x"}}
	for name, tc := range map[string]struct {
		ops    []*Operation
		final  []string
		losses []Loss
		want   Rule
	}{
		"a near write is missed":         {[]*Operation{put("a", 1, 2, local("x")), in("x", get(3, 4))}, []string{"a"}, nil, Unread},
		"a far write may be missed":      {[]*Operation{put("a", 1, 2, local("x")), in("y", get(3, 4))}, []string{"a"}, nil, ""},
		"a write to each is missed":      {[]*Operation{put("a", 1, 2, each("x")), in("y", get(3, 4))}, []string{"a"}, nil, Unread},
		"a far write is lost":            {[]*Operation{put("a", 1, 2, local("x"))}, nil, nil, Lost},
		"a session crosses regions":      {[]*Operation{put("a", 1, 2, Operation{Region: "x", Session: 1}), within(1, in("y", get(3, 4)))}, []string{"a"}, nil, Forgotten},
		"a near delete is missed":        {[]*Operation{put("a", 1, 2, each("x")), in("y", del(3, 4, over("a"))), in("y", get(5, 6, "a"))}, nil, nil, Stale},
		"a far replacement may be":       {[]*Operation{put("a", 1, 2, each("x")), in("y", put("b", 3, 4, over("a"))), in("x", get(5, 6, "a"))}, []string{"b"}, nil, ""},
		"a delete misses a near write":   {[]*Operation{put("a", 1, 2, local("x")), in("x", del(3, 4, blind))}, []string{"a"}, nil, CameBack},
		"a delete may miss a far write":  {[]*Operation{put("a", 1, 2, local("x")), in("y", del(3, 4, blind))}, []string{"a"}, nil, ""},
		"a region takes its own writes":  {[]*Operation{put("a", 1, 2, local("x"))}, nil, lostRegion, ""},
		"a region takes a far write":     {[]*Operation{put("a", 1, 2, local("y"))}, nil, lostRegion, Lost},
		"a region takes a write to each": {[]*Operation{put("a", 1, 2, each("x"))}, nil, lostRegion, Lost},
	} {
		t.Run(name, func(t *testing.T) {
			final := Final{Keys: map[string]FinalKey{"b/k": {Values: tc.final}}}
			check(t, &History{Options: Options{N: 6}, Operations: tc.ops, Losses: tc.losses, Final: final}, tc.want)
		})
	}
}
