package sim

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// TestCallSchedules runs the first DUNLIN_SCHEDULES schedules that have callers.
func TestCallSchedules(t *testing.T) { runSchedules(t, func(p Plan) bool { return p.Callers }) }

// Five sound nodes must acknowledge each shape of ../CALLS.md in each of the ways that the page names, and no other shape.
// Some ways are rare, so the test runs further schedules while one is missing.
func TestTheWorkloadSendsEveryCall(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "it only counts requests")
	listed := listedSendings(t)
	missing := maps.Clone(listed)
	for seed := uint64(1); seed <= 30 && len(missing) > 0; seed++ {
		res, wall := simulate(t, Plan{
			Seed: seed, Nodes: 5, Zones: 1, Parts: 8, Clients: 3, Keys: 8, R: 2, W: 2, Retries: true, LWW: true, Typed: true, Strong: true,
			Callers: true, NoHints: true, Length: 10 * time.Second, Pause: 20 * time.Millisecond, Patience: 2 * time.Second,
		})
		report(t, res, wall)
		for sent := range res.Sendings {
			delete(missing, sent)
			if !listed[workload.Sending{Shape: sent.Shape, Way: "alone"}] {
				t.Fatalf("the page lacks %q", sent.Shape)
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("never acknowledged: %q", slices.Collect(maps.Keys(missing)))
	}
}

// listedSendings reads the first and the last column of the tables in ../CALLS.md.
func listedSendings(t *testing.T) map[workload.Sending]bool {
	page, err := os.ReadFile("../CALLS.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[workload.Sending]bool{}
	for _, row := range regexp.MustCompile(`(?m)^\| \*(.+?)\* \|.*\| (.+) \|$`).FindAllStringSubmatch(string(page), -1) {
		ways := strings.Replace(row[2], "usual", "alone, retry, forwarded, lww, busy", 1)
		for shape := range strings.SplitSeq(row[1], ", ") {
			for way := range strings.SplitSeq(ways, ", ") {
				listed[workload.Sending{Shape: shape, Way: way}] = true
			}
		}
	}
	if len(listed) == 0 {
		t.Fatal("the page lists no shape")
	}
	return listed
}
