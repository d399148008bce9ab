package api

import (
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/staleness"
)

const (
	maxStaleness = time.Hour // of the parameter max_staleness
	// mostStale is the share of reads with max_staleness that may miss a write.
	mostStale = 0.01
	// forecastFor is how long this node goes by one forecast.
	forecastFor = 10 * time.Second
	// oldestForecast is how old a forecast may be while a new one is made. After a pause, a node may have come back that lacks writes.
	oldestForecast = 2 * forecastFor
)

// forecast is what a node expects of the reads that it coordinates.
type forecast struct {
	made   time.Time
	curves map[int][]staleness.Curve // by n; for r = 1, 2, …, less than a quorum
}

// cheapest returns the lowest r with which a read of a key with n replicas misses no write that was answered longer ago than within;
// mostStale of the reads may. It is a quorum where this node cannot tell, or no lower r will do.
func (a *api) cheapest(within time.Duration, n int) kv.Quorum {
	f := a.forecast.Load()
	if f == nil || time.Since(f.made) > forecastFor {
		// Nobody waits for it: the next requests go by it. It ends when all members had overviewTimeout to answer.
		a.overviews.DoChan("forecast", func() (any, error) {
			a.forecast.Store(a.foresee())
			return nil, nil
		})
	}
	// A node may have come back since the forecast was made.
	if f != nil && time.Since(f.made) <= oldestForecast && len(a.deps.Healing.Behind()) == 0 {
		for i, curve := range f.curves[n] {
			// Of writes that this node did not get while it was down, the curve has none.
			if len(curve) >= leastWrites && curve.Stale(within) <= mostStale {
				return kv.Quorum{Count: i + 1, Word: i + 1}
			}
		}
	}
	return majorityOf(n)
}

// foresee asks all members what they have measured. While a node misses what came when it was down, or does not answer, nothing can
// be foreseen.
func (a *api) foresee() *forecast {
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
