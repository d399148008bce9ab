// Package poll has the one way in which tests wait for a condition. It knows nothing of the product.
package poll

import (
	"errors"
	"testing"
	"time"
)

// Condition holds when it returns true, or nil. An error says why it does not hold yet.
type Condition interface {
	func() bool | func() error
}

var errFalse = errors.New("the condition is false")

// Eventually checks a condition until it holds. When limit has passed, it fails the test with what and the last error. It never
// interrupts a check. In a synctest bubble it waits in virtual time.
func Eventually[C Condition](t testing.TB, limit time.Duration, what string, holds C) {
	t.Helper()
	if err := wait(limit, holds); err != nil {
		t.Fatalf("waited %v in vain: %s: %v", limit, what, err)
	}
}

// Ready is Eventually for a condition that compares no stored value, such as a node that answers. At the limit it calls TimedOut.
func Ready[C Condition](t testing.TB, limit time.Duration, what string, holds C) {
	t.Helper()
	if err := wait(limit, holds); err != nil {
		TimedOut(t, "waited %v in vain: %s: %v", limit, what, err)
	}
}

// wait returns nil when the condition holds, or its last error when limit has passed.
func wait(limit time.Duration, condition any) error {
	begin := time.Now()
	for {
		err := check(condition)
		waited := time.Since(begin)
		if err == nil || waited >= limit {
			return err
		}
		time.Sleep(min(pause(begin), limit-waited))
	}
}

// virtual reports whether now comes from the clock of a synctest bubble, which has no monotonic reading.
func virtual(now time.Time) bool { return now == now.Round(0) }

// pause returns the time between two checks. Real time is dear, so there the pause is a tenth of the time waited so far. In a
// bubble it is always the longest, which needs the fewest checks.
func pause(begin time.Time) time.Duration {
	const shortest, longest = time.Millisecond, 100 * time.Millisecond
	if virtual(begin) {
		return longest
	}
	return min(max(time.Since(begin)/10, shortest), longest)
}

func check(condition any) error {
	holds, ok := condition.(func() bool)
	if !ok {
		return condition.(func() error)()
	}
	if !holds() {
		return errFalse
	}
	return nil
}
