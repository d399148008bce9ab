package admin

import (
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/model/staleness"
)

const (
	// mostStale is the share of reads with max_staleness that may miss a write.
	mostStale = 0.01
	// forecastFor is how long this node uses one forecast.
	forecastFor = 10 * time.Second
	// oldestForecast is how old a forecast may be while a new one is made. After a pause, a node may have come back that lacks writes.
	oldestForecast = 2 * forecastFor
)

// forecast is what a node expects of the reads that it coordinates.
type forecast struct {
	made   time.Time
	curves map[int][]staleness.Curve // by n; for r = 1, 2, …, less than a quorum
}

// LeastR returns the lowest r below a quorum with which 99% of this node's reads see all writes older than within. n is the number of
// the key's replicas. If no such r exists, or the node cannot predict it, ok is false. LeastR never waits for other nodes.
func (a *API) LeastR(within time.Duration, n int) (r int, ok bool) {
	f := a.forecast.Load()
	if f == nil || time.Since(f.made) > forecastFor {
		// This request does not wait: later ones use the new forecast.
		a.shared.DoChan("forecast", func() (any, error) {
			a.forecast.Store(a.foresee())
			return nil, nil
		})
	}
	// A node may have come back since the forecast was made.
	if f != nil && time.Since(f.made) <= oldestForecast && len(a.deps.Healing.Behind()) == 0 {
		for i, curve := range f.curves[n] {
			// The curve lacks the writes that this node missed while it was down.
			if len(curve) >= leastWrites && curve.Stale(within) <= mostStale {
				return i + 1, true
			}
		}
	}
	return 0, false
}

// foresee makes a forecast from the measurements of all members. The forecast is empty while a member is behind, or does not answer.
func (a *API) foresee() *forecast {
	var doc client.Staleness
	members, writes, _ := a.gather(&doc)
	f := &forecast{made: time.Now(), curves: map[int][]staleness.Curve{}}
	if len(doc.Behind)+len(doc.Unheard) > 0 {
		return f
	}
	by := map[int][]staleness.Write{}
	for _, w := range writes {
		by[len(w.Replicas)] = append(by[len(w.Replicas)], w)
	}
	for n, writes := range by {
		model := staleness.NewModel(members, writes)
		for r := 1; r < n/2+1 && len(writes) >= leastWrites; r++ {
			f.curves[n] = append(f.curves[n], model.CurveAt(a.deps.Self, r))
		}
	}
	return f
}
