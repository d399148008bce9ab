package sim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// While all members are on probation, a flapping one ranks like the others, and still coordinates strong writes.
func TestAFlappingNodeIsAvoidedOnlyBesideTrustedOnes(t *testing.T) {
	tier.Heavy(t)
	for _, calm := range []time.Duration{0, peer.Probation} {
		inWard(t, 3, func(w ward) {
			var errs []error
			for _, m := range w.members {
				time.Sleep(calm)
				x := w.examination(m)
				x.Label += m.name
				errs = append(errs, x.Flapping(w.cutter((&strike{w: w.world}).around(m, false))))
			}
			err := errors.Join(errs...)
			if calm > 0 {
				w.must(err)
			} else if err == nil || !strings.Contains(err.Error(), "the coordinator") {
				t.Errorf("no strong write went to the flapping node: %v", err)
			}
		})
	}
}
