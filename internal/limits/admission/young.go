package admission

import "time"

// youngPeriods is for how many periods a quick turn counts against the width. A period lasts at least the horizon.
const youngPeriods = 3

// young counts the quick turns by the period in which they began. An older turn waits for a peer or a key, and is no load.
// A timer for each turn would cost two allocations.
type young struct {
	period int
	began  time.Time                  // of the period
	turns  [youngPeriods]map[Lane]int // by period modulo youngPeriods; without zeros
}

func (y *young) add(lane Lane) {
	i := y.period % youngPeriods
	if y.turns[i] == nil {
		y.turns[i] = map[Lane]int{}
	}
	y.turns[i][lane]++
}

// remove reports false if the turn has expired.
func (y *young) remove(lane Lane, period int) bool {
	if y.period-period >= youngPeriods {
		return false
	}
	turns := y.turns[period%youngPeriods]
	if turns[lane]--; turns[lane] == 0 {
		delete(turns, lane)
	}
	return true
}

// expire begins a new period if one is due. It returns how many turns of each lane have become too old.
func (y *young) expire(now time.Time) (stuck map[Lane]int) {
	if now.Sub(y.began) < horizon {
		return nil
	}
	y.period, y.began = y.period+1, now
	i := y.period % youngPeriods
	stuck, y.turns[i] = y.turns[i], nil
	return stuck
}
