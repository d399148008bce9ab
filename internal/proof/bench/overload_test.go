package main

import (
	"image/png"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

func twoRamps() *overloads {
	o := &overloads{Settings: settings{Rounds: 2, Window: 2 * time.Second, Share: 20, Multiples: []float64{1.7}}}
	for _, peak := range []float64{1000, 2000} {
		o.Ramps = append(o.Ramps, ramp{Peak: measurement{Server: base, Rate: peak, CPU: 300}, Floods: []flood{{
			Load:      loadgen.Outcome{Done: 1800, Refused: 1200, Failed: 200, Unanswered: 800},
			Neighbour: loadgen.Outcome{Done: 97, Refused: 1, Unanswered: 2, Latency: loadgen.Latency{P50: 4000, P99: 1e6}},
		}}}, ramp{Peak: measurement{Server: "etcd", Rate: 500}, Floods: []flood{{Load: loadgen.Outcome{Unanswered: 1700}}}})
	}
	return o
}

func TestOverloadIsComparedWithThePeakOfItsRound(t *testing.T) {
	saved, plot := filepath.Join(t.TempDir(), "run.json"), filepath.Join(t.TempDir(), "overload.png")
	if err := publish(settings{out: saved}, twoRamps(), io.Discard); err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	if err := run(t.Context(), []string{"--overload", "--from", saved, "--plot", plot}, &text, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"with 20% of a processor each", "](overload.png)", "The generator kept up",
		"| dunlin | 1500 (1000–2000) | 0 | 0 | 15.0 (10.0–20.0) |",
		"| dunlin | 1.7 | 67.5 (45.0–90.0) | 30.0 | 5.00 | 20.0 | 4.00 | 1000 | 3.00 |",
		"| etcd | 1.7 | 0 | 0 | 0 | 100 |",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is not in\n%s", want, &text)
		}
	}
	f, err := os.Open(plot)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if c, err := png.DecodeConfig(f); err != nil || c.Height != 2*panelHeight {
		t.Errorf("the plot: %+v, %v", c, err)
	}
}

func TestOverloadMarksTheRowOfALateGenerator(t *testing.T) {
	for _, late := range []loadgen.Outcome{{Unsent: 1}, {Lag: loadgen.Latency{P99: 51_000}}} {
		o := twoRamps()
		o.Ramps[3].Floods[0].Load = late
		text := o.markdown()
		for _, want := range []string{"| etcd | 1.7 † |", "| dunlin | 1.7 |", "The generator fell behind"} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is not in\n%s", want, text)
			}
		}
	}
}

func TestOverloadFlags(t *testing.T) {
	s, err := parse(strings.Fields("--overload --earlier old --multiples 1,1.7"), io.Discard)
	if err != nil || !strings.HasPrefix(s.only, "dunlin,dunlin-earlier") || !slices.Equal(s.Multiples, []float64{1, 1.7}) || s.Rounds != 3 {
		t.Errorf("%+v, %v", s, err)
	}
	for _, bad := range []string{"--multiples=2,1", "--multiples=0", "--multiples=NaN", "--multiples=11", "--share=4", "--servers=redis"} {
		if _, err := parse([]string{"--overload", bad}, io.Discard); err == nil {
			t.Errorf("%s is taken", bad)
		}
	}
}

func TestCPUGroupsOfBothVersions(t *testing.T) {
	for _, c := range []struct{ own, parent, file, limited, lifted string }{
		{"3:cpuset:/x\n2:cpu,cpuacct:/job\n0::/\n", "/sys/fs/cgroup/cpu/job", "cpu.cfs_quota_us", "4000", "-1"},
		{"0::/user.slice\n", "/sys/fs/cgroup", "cpu.max", "4000 20000", "max"},
	} {
		parent, version1 := cpuParent(c.own)
		if parent != c.parent {
			t.Errorf("%q: the parent is %s", c.own, parent)
		}
		g := cpuGroups{dirs: []string{t.TempDir()}, version1: version1}
		for percent, want := range map[int]string{20: c.limited, 0: c.lifted} {
			err := g.limit(percent)
			if got, _ := os.ReadFile(filepath.Join(g.dirs[0], c.file)); err != nil || string(got) != want {
				t.Errorf("%d%%: %s has %q, want %q; %v", percent, c.file, got, want, err)
			}
		}
	}
}

func TestFreezeIsComparedWithTheHealthyWindowOfItsRound(t *testing.T) {
	f := &frozen{Settings: settings{Keys: 1000, Value: 100, Rounds: 2, Rate: 1500}}
	for _, healthy := range []float64{2000, 8000} {
		f.Freezes = append(f.Freezes, freeze{
			Before: felt{Get: loadgen.Latency{P99: healthy}, Put: loadgen.Latency{P99: healthy}},
			During: felt{Get: loadgen.Latency{P99: 4000}, Put: loadgen.Latency{P99: 4000}, Errors: 1}, After: felt{Errors: 2}, Hedges: 7,
		})
	}
	f.Upkeep = []upkeep{{Compact: felt{Put: loadgen.Latency{P99: 9000}, Errors: 3}, Repairs: 2, Written: 5e6}}
	text := f.markdown()
	for _, want := range []string{
		"| PUT w=2, p99 | 0 | 0 | 9.00 |", "Operations that failed: 3.", "node: 5.00 MB",
		"| GET r=2, p99 | 5.00 (2.00–8.00) |", "| 4.00 | 1.25 (0.50–2.00) |",
		"Operations that failed: 6.", "stood still: 7.00",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}

func TestModesAreForThemselves(t *testing.T) {
	if s, err := parse([]string{"--overload", "--share", "8"}, io.Discard); err != nil || s.asked != "overload" || s.Share != 8 {
		t.Errorf("%+v, %v", s, err)
	}
	for _, args := range [][]string{{"--frozen", "--overload"}, {"--frozen", "--rate", "0"}, {"--overload", "--healing"}, {"--overload", "--window", "0s"}, {"--worn", "--join"}, {"--worn", "--overwrites", "0"}} {
		if _, err := parse(args, io.Discard); err == nil {
			t.Errorf("%v is taken", args)
		}
	}
}
