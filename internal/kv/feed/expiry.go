package feed

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// maxSkew is how far the clocks of members differ before the members correct them.
const maxSkew = 2 * time.Second

// loggedExpiries returns the Unix milliseconds up to which the scans may have passed the entries of expiries. This node's clock may be
// behind that time, so that its reads still show these values (rule 15).
func (r *pager) loggedExpiries(scans []scan) int64 {
	var latest int64
	for _, sc := range scans {
		latest = max(latest, sc.now)
	}
	return min(latest, r.deps.Now().Add(maxSkew).UnixMilli()) - replica.LogExpiryMargin
}

// awaitClock returns when this node's clock has reached some Unix milliseconds. It leaves half of the timeout for the reads.
func (r *pager) awaitClock(ctx context.Context, until int64) error {
	if wait := time.UnixMilli(until).Sub(r.deps.Now()); wait > 0 {
		return sleep(ctx, min(wait, r.Timeout/2))
	}
	return nil
}

// showsExpired reports whether an event has a value that expires by some Unix milliseconds.
func showsExpired(events []Event, by int64) bool {
	for _, e := range events {
		for _, s := range e.Live {
			if s.Expiry != 0 && s.Expiry <= by {
				return true
			}
		}
	}
	return false
}
