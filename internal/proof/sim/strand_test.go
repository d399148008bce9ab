package sim

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// A schedule without other faults. The bugs of typedRules make it fail.
func TestRemovalsAcrossACut(t *testing.T) {
	tier.Heavy(t)
	p := Plan{
		Seed: 1, Nodes: 5, Zones: 1, Parts: 16, Length: 40 * time.Second, Clients: 1, Keys: 1, Pause: 200 * time.Millisecond, Size: 60,
		R: 2, W: 2, Retries: true, Typed: true, Gap: 8 * time.Second, AtOnce: 1, Patience: 2 * time.Second, strength: map[string]int{},
	}
	p.addFault("strand", 1)
	res, wall := simulate(t, p)
	report(t, res, wall)
}

// TestRemovalSchedules runs DUNLIN_SCHEDULES schedules that have the fault strand.
func TestRemovalSchedules(t *testing.T) {
	tier.Search(t, "DUNLIN_SCHEDULES")
	runSchedules(t, func(p Plan) bool { return p.strength["strand"] > 0 })
}
