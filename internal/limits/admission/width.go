package admission

import "time"

const (
	// unit is the weight of a small request. A request that waits for a far region weighs 1, so it may take that many times as long.
	unit = 8
	// restingWidth is the width of a node without load.
	restingWidth = 64 * unit
	// leastWidth still lets requests share their messages and commits.
	leastWidth = 32 * unit
	// horizon is how long begun work takes on a busy node.
	horizon = 250 * time.Millisecond
	// probeEvery is the period of the timer. It divides no usual period of a container's quota.
	probeEvery = 7 * time.Millisecond
	// timerSlack is how late a timer may be on an idle machine.
	timerSlack = 2 * time.Millisecond
	// busyShare is the share of the time for which the timer of a busy node is overdue.
	busyShare = 0.15
	// averageOver is the time over which a width averages what it measures.
	averageOver = 500 * time.Millisecond
)

// width is the sum of the weights that may be at work.
type width struct {
	now, most int

	finished int     // since the last probe, as the weight of near work
	rate     float64 // of finished, in a second
	late     float64 // the share of the time for which the timer was overdue
}

func (w *width) rest() {
	*w = width{now: restingWidth, most: w.most, rate: restingWidth / horizon.Seconds()}
}

// adapt takes one probe: a timer of probeEvery has run after took. wanted says that work waits.
func (w *width) adapt(took time.Duration, wanted bool) {
	part := took.Seconds() / (took + averageOver).Seconds()
	w.late += part * (max(took-probeEvery-timerSlack, 0).Seconds()/took.Seconds() - w.late)
	w.rate += part * (float64(w.finished)/took.Seconds() - w.rate)
	w.finished = 0
	switch {
	case w.late > busyShare:
		w.now = max(int(w.rate*horizon.Seconds()), leastWidth)
	case wanted:
		w.now += w.now / 8
	}
	w.now = min(w.now, w.most)
}
