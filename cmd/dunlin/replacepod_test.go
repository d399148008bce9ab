package main

import (
	"testing"

	"github.com/dunlindb/dunlin/client"
)

func TestOnlyAReadyPodNeedsNoReplacement(t *testing.T) {
	pod := func(state string, ready *bool) (m client.MemberReport) {
		m.Name, m.State, m.Alive, m.Ready = "dunlin-2", state, state != "left", ready
		return m
	}
	type pods = []client.MemberReport
	for name, c := range map[string]struct {
		pods pods
		want bool
	}{
		"being filled":      {pods{pod("removed", nil), pod("joining", new(true))}, true},
		"filled":            {pods{pod("left", nil), pod("member", new(true))}, true},
		"unknown":           {nil, false},
		"just died":         {pods{pod("member", nil)}, false},
		"not admitted":      {pods{pod("removed", nil), pod("waiting", new(false))}, false},
		"the old one lives": {pods{pod("member", new(true)), pod("left-behind", new(false))}, false},
	} {
		if got := inPlace(c.pods, "dunlin-2"); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
