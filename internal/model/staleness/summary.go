package staleness

import (
	"math"
	"slices"
	"time"
)

// Latency is how long a request takes: half of the requests, and 99 of 100, take no longer.
type Latency struct{ Half, Most time.Duration }

func latencyOf(took []time.Duration) Latency {
	if len(took) == 0 {
		return Latency{}
	}
	slices.Sort(took)
	return Latency{took[len(took)/2], took[len(took)*99/100]}
}

// WriteLatency is how long writes take that wait for w replicas.
func (m *Model) WriteLatency(w int) Latency {
	var took []time.Duration
	for i := range m.writes {
		if w <= len(m.writes[i].Replicas) {
			took = append(took, m.writes[i].answered(w))
		}
	}
	return latencyOf(took)
}

// ReadLatency is how long reads of r replicas take, by the checks.
func ReadLatency(checks []Check, r int) Latency {
	var took []time.Duration
	for _, c := range checks {
		if r <= len(c.Took) {
			took = append(took, slices.Max(c.Took[:r]))
		}
	}
	return latencyOf(took)
}

// Score holds the predictions beside what the checks found.
type Score struct {
	Reads     int     // whose newest write was answered lately, or that were stale
	Stale     int     // reads that missed a write
	Expected  float64 // stale reads by the prediction
	Undecided int     // not among Reads
	Error     float64 // mean square error of the prediction
	Never     float64 // the same of one that takes no read for stale
}

// add counts a check for which the model has predicted a probability.
func (s *Score) add(c Check, predicted float64) {
	if c.Outcome == Undecided {
		s.Undecided++
		return
	}
	if c.W == 0 {
		return
	}
	was := 0.0
	if c.Outcome == Stale {
		was = 1
		s.Stale++
	}
	s.Reads++
	s.Expected += predicted
	s.Error += math.Pow(predicted-was, 2)
	s.Never += was
}

// Score holds the model's predictions beside the checks of keys that have n replicas.
func (m *Model) Score(checks []Check, n int) Score {
	var s Score
	curves := map[[2]int]Curve{}
	for _, c := range checks {
		q := [2]int{c.R, c.W}
		if _, known := curves[q]; !known && c.W > 0 && c.R+c.W <= n {
			curves[q] = m.Curve(c.R, c.W, AnyNode)
		}
		s.add(c, curves[q].Stale(c.Since))
	}
	if s.Reads > 0 {
		s.Error /= float64(s.Reads)
		s.Never /= float64(s.Reads)
	}
	return s
}
