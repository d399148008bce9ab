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
	begin := time.Now()
	for err := check(holds); err != nil; err = check(holds) {
		waited := time.Since(begin)
		if waited >= limit {
			t.Fatalf("waited %v in vain: %s: %v", limit, what, err)
		}
		time.Sleep(min(pause(begin), limit-waited))
	}
}

// pause returns the time between two checks. Real time is dear, so there the pause is a tenth of the time waited so far. In a
// bubble it is always the longest, which needs the fewest checks.
func pause(begin time.Time) time.Duration {
	const shortest, longest = time.Millisecond, 100 * time.Millisecond
	if begin == begin.Round(0) { // a bubble's clock has no monotonic reading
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
