package admission

import "time"

const (
	// window is the time over which a line counts its losses.
	window = 100 * time.Millisecond
	// badWindows in a row mean overload. One program that is killed spoils at most two.
	badWindows = 3
	// lossShare makes a window bad: one of so many requests is lost, and one of so many seconds of waiting is in vain.
	lossShare = 10
	// hastyShare is lossShare for clients that give up before the node does. Each chooses its own limit, so a minority proves nothing.
	hastyShare = 2
	// overloadFor is how long an overload lasts before the line tries the order of arrival again.
	overloadFor = 30 * time.Second
	// calm is how long a line must be empty to end its overload.
	calm = 3 * time.Second
	// longWait is the wait beyond which a full line counts its refusals as losses.
	longWait = time.Second
	// minPatience is the least wait before ErrShed. A client that closes sooner has not given up: it has only closed its sending side.
	minPatience = 50 * time.Millisecond
	// Each admitted request allows refusalsPerTurn refusals at once, and a line saves up to maxRefusals. Clients that ask again at once
	// would otherwise take the processors.
	refusalsPerTurn = 4
	maxRefusals     = 4096
)

// overload decides whether serving a line in the order of arrival has failed. It needs lost requests for that: a long line proves nothing.
type overload struct {
	until    time.Time     // the end of the overload
	patience time.Duration // how long clients have lately waited before they left; 0: none has left
	refusals int           // that may come at once

	began         time.Time     // of the window
	arrived, lost int           // in the window; a lost request counts lossShare or hastyShare times
	wasted        time.Duration // the waits of the lost requests, counted likewise
	progressed    bool          // some work of the lane has ended in the window
	bad           int           // windows in a row
}

func (o *overload) active(now time.Time) bool { return now.Before(o.until) }

// shedAfter returns how long a new request may wait, or 0 for no limit. The refusal must reach the client before it leaves, because
// a new connection costs the node more than a refusal does.
func (o *overload) shedAfter(now time.Time) time.Duration {
	if !o.active(now) || o.patience == 0 {
		return 0
	}
	return max(o.patience/3, minPatience)
}

// shedNow reports whether a new request may be refused without a wait, which costs the node least.
func (o *overload) shedNow(now time.Time) bool {
	if o.shedAfter(now) == 0 || o.refusals == 0 {
		return false
	}
	o.refusals--
	return true
}

func (o *overload) admit() { o.refusals = min(o.refusals+refusalsPerTurn, maxRefusals) }

// lose counts a request that has waited in vain.
func (o *overload) lose(wait time.Duration, hasty bool) {
	share := lossShare
	if hasty {
		share = hastyShare
	}
	o.lost, o.wasted = o.lost+share, o.wasted+wait*time.Duration(share)
}

// leave counts a client that has left after a wait.
func (o *overload) leave(wait time.Duration) {
	if wait < minPatience {
		return
	}
	if o.lose(wait, true); o.patience == 0 {
		o.patience = wait
	}
	o.patience += (wait - o.patience) / 16
}

// arrive counts a new request at a line of so many waiters.
func (o *overload) arrive(now time.Time, waiters int) {
	if o.arrived++; now.Sub(o.began) < window {
		return
	}
	waited := time.Duration(waiters) * now.Sub(o.began)
	switch {
	case o.lost < o.arrived || o.wasted < waited || o.active(now):
		o.bad = 0
	case o.progressed: // during a stall, no other order would help
		o.bad++
	}
	if o.bad >= badWindows {
		o.until, o.refusals = now.Add(overloadFor), maxRefusals
	}
	o.began, o.arrived, o.lost, o.wasted, o.progressed = now, 0, 0, 0, false
}
