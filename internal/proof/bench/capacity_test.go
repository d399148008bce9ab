package main

import (
	"bytes"
	"image/png"
	"io"
	"strings"
	"testing"
	"time"
)

func TestCapacityHasATableAndAPlot(t *testing.T) {
	c := &capacity{
		Settings: settings{Rounds: 3, Window: time.Second, Memory: 1024, plot: "a/capacity.png"},
		Steps: []capacityStep{
			{Keys: 1000, Index: 109, Ready: []float64{300, 100, 200}, Cold: 20}, {Keys: 10_000, Index: 156, Ready: []float64{250}, Cold: 30},
		},
		Limited: &limited{Refused: "permission denied"},
	}
	for _, want := range []string{
		"| keys | 1,000 | 10,000 |", "a record: index | 109 | 156 |", "until ready | 200 | 250 |",
		"(capacity.png)", "refused a limit of memory: permission",
	} {
		if text := c.markdown(); !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	var b bytes.Buffer
	if err := c.plot(&b); err != nil {
		t.Fatal(err)
	}
	if size, err := png.DecodeConfig(&b); err != nil || size.Height != 3*panelHeight {
		t.Errorf("a plot of %+v: %v", size, err)
	}
}

func TestStepsAscend(t *testing.T) {
	for steps, good := range map[string]bool{"5": true, "5,50": true, "50,5": false, "0": false, "5,": false, "1e6": false} {
		if _, err := parse([]string{"--capacity", "--steps", steps}, io.Discard); (err == nil) != good {
			t.Errorf("--steps %s: %v", steps, err)
		}
	}
}
