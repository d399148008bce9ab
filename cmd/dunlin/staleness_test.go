package main

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

func TestStalenessIsPrinted(t *testing.T) {
	doc := client.Staleness{
		N: 3, Writes: 1500,
		Choices: []client.StalenessChoice{
			{R: 1, W: 1, Stale: []float64{0.423}, Fresh: map[string]float64{"99.9": 14.47}},
			{R: 1, W: 2, Stale: []float64{0}, Fresh: map[string]float64{"99.9": 0}},
			{R: 2, W: 2, Always: true},
		},
		ReadMS:  []client.StalenessLatency{{R: 1, Half: 0.021}, {R: 2, Half: 0.183}, {R: 3, Half: 12.4}},
		WriteMS: []client.StalenessLatency{{W: 1, Half: 0.99}, {W: 2, Half: 1.28}, {W: 3, Half: 2}},
		Checked: client.StalenessCheck{Reads: 100, Stale: 3, Expected: 4.4},
		Behind:  []string{"n2"}, Unheard: []string{"n3"},
	}
	var out strings.Builder
	if err := printStaleness(&out, doc); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"1  1  0.02 ms  0.99 ms  misses the write in 42 of 100 cases; after 14 ms, in 1 of 1,000\n",
		"1  2  0.02 ms  1.3 ms   saw the write in each case\n",
		"2  2  0.18 ms  1.3 ms   always sees the write\n",
		"reads checked: 100; stale: 3, by the prediction 4.4\n",
		"not predicted: n2 came back recently", "without the writes of n3",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}

func TestStalenessOfANewCluster(t *testing.T) {
	var out strings.Builder
	if err := printStaleness(&out, client.Staleness{N: 3, Writes: 7, Choices: []client.StalenessChoice{{R: 2, W: 2, Always: true}}, Checked: client.StalenessCheck{Reads: 1}}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"2  2  -     -      always sees the write\n",
		"writes measured so far: 7 of the 100 that a prediction needs; each node measures two a second\n",
		"reads checked: 1; stale: 0, by the prediction 0\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}
