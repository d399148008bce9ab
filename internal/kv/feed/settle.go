package feed

import (
	"context"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
)

const (
	// A page scans again after firstSettle, then after twice that time, and so on. It begins no scan after settleWithin.
	firstSettle  = 3 * time.Millisecond
	settleWithin = 50 * time.Millisecond
)

// scanSettled is scanAll for a page of events. A prompt follower sees a write before all primaries have logged it, and would get the
// key again for the later entries. So the page briefly waits for these entries (rule 22).
func (r *pager) scanSettled(ctx context.Context) ([]scan, error) {
	began := time.Now()
	scans, err := r.scanAll(ctx, false)
	if err != nil || r.cursor.stage != following {
		return scans, err
	}
	first := entriesByKey(scans)
	for pause := firstSettle; err == nil && time.Since(began)+pause < settleWithin && r.lacksEntries(first, scans); pause *= 2 {
		if err = sleep(ctx, pause); err == nil {
			scans, err = r.scanAll(ctx, false)
		}
	}
	return scans, err
}

// lacksEntries reports whether a later scan may show more entries for some of the keys.
func (r *pager) lacksEntries(keys map[string]int, scans []scan) bool {
	if len(keys) == 0 || slices.ContainsFunc(scans, func(sc scan) bool { return sc.err != nil || sc.More }) {
		return false
	}
	partition, _ := r.target.Ring.PartitionsOf(r.Bucket)
	primaries, entries := len(quorum.Read{Region: r.region}.Of(r.target.Ring, partition)), entriesByKey(scans)
	for key := range keys {
		if entries[key] < primaries {
			return true
		}
	}
	return false
}

func entriesByKey(scans []scan) map[string]int {
	entries := map[string]int{}
	for _, sc := range scans {
		for _, e := range sc.Entries {
			entries[e.Key]++
		}
	}
	return entries
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
