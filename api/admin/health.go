package admin

import (
	"time"

	"github.com/dunlindb/dunlin/internal/health"
)

// machineTime returns the time of the node's machine, without a correction. Operators compare machines by that time.
func (a *API) machineTime() time.Time {
	if a.deps.Health == nil {
		return a.deps.Now()
	}
	return a.deps.Health.Clock().Machine()
}

// addVerdict adds the node's sicknesses to its report, as /readyz shows them.
func (said *report) addVerdict(v health.Verdict) {
	for _, f := range v.Findings() {
		said.Sickness = append(said.Sickness, f.Sickness)
		if f == v.Disk && v.Avoided && *said.Ready {
			said.Ready, said.Reason = new(false), f.Text
		} else {
			said.Degraded = append(said.Degraded, f.Text)
		}
	}
}
