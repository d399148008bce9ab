package usage

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

func TestWhenABucketIsFull(t *testing.T) {
	q, limits, events := NewQuotas(), map[string]int64{"b": 100}, 0
	q.SetLimits(limits)
	for _, step := range []struct {
		name           string
		bytes, expired int64
		coverage       float64
		full, sampled  bool
		events         int
	}{
		{"small", 10, 0, 1, false, false, 0},
		{"a guess refuses nothing", 60, 0, 0.5, false, true, 0},
		{"at the limit", 100, 0, 1, true, true, 1},
		{"members go down", 60, 0, 0.5, true, true, 1},
		{"nobody answers", 0, 0, 0, true, true, 1},
		{"expired", 0, 100, 1, false, true, 1},
		{"a part is enough", 100, 0, 0.5, true, true, 2},
	} {
		f := Figure{replica.Usage{Bytes: step.bytes, Expired: step.expired}, step.coverage}
		near := q.refresh(t.Context(), QuotaDeps{
			Count: func(context.Context, []string) []Figure { return []Figure{f} }, Reached: func(string) { events++ },
		}, limits)
		if _, full := q.Full("b"); full != step.full || slices.Contains(near, "b") != step.sampled || events != step.events {
			t.Errorf("%s: full %v, sampled %v, %d events", step.name, full, near, events)
		}
	}
	q.SetLimits(map[string]int64{"b": 101})
	if _, full := q.Full("b"); full {
		t.Error("a higher limit waits for the next count")
	}
}

func TestOnlyQuotasCauseCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var counts atomic.Int64
		q := NewQuotas()
		go q.Run(t.Context(), QuotaDeps{
			Count:  func(context.Context, []string) []Figure { counts.Add(1); return nil },
			Sample: func(ctx context.Context, _ []string) { <-ctx.Done() }, // a stalled disk
		})
		for _, limits := range []map[string]int64{nil, {"b": 1}, nil} {
			q.SetLimits(limits)
			time.Sleep(2500 * time.Millisecond)
			counts.Store(0)
			time.Sleep(10 * time.Second)
			if got := counts.Load(); got != int64(10*len(limits)) {
				t.Errorf("%d counts in 10 s with the limits %v", got, limits)
			}
		}
	})
}
