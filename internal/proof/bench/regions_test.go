package main

import (
	"io"
	"strings"
	"testing"
)

func TestDistancesAreComparedInTheSameRound(t *testing.T) {
	r := regionCosts{
		Near: map[string][]float64{localPut: {1, 4}}, Far: map[string][]float64{localPut: {2, 4}},
		CatchUps: []caughtUp{{"now", 10}, {"earlier", 45}},
	}
	for _, want := range []string{"| PUT | 2.50 (1.00–4.00) | 3.00 (2.00–4.00) | 1.50 (1.00–2.00) |", "| earlier | 45.0 | 4.50 |"} {
		if text := r.markdown(); !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func TestFlagsOfRegionsAndMembers(t *testing.T) {
	if s, err := parse([]string{"--members", "30"}, io.Discard); err != nil || s.asked != "members" || s.Members != 30 || s.Keys != membersKeys {
		t.Errorf("%+v, %v", s, err)
	}
	if s, err := parse([]string{"--regions"}, io.Discard); err != nil || s.asked != "regions" || s.Keys != missedWrites {
		t.Errorf("%+v, %v", s, err)
	}
	for _, args := range [][]string{{"--members", "2"}, {"--members", "30", "--regions"}, {"--regions", "--cut", "0s"}} {
		if _, err := parse(args, io.Discard); err == nil {
			t.Errorf("%v is taken", args)
		}
	}
}
