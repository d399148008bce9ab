package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// ClockMargin is how much the clocks of this machine and of the nodes may differ.
const ClockMargin = time.Minute

// CheckClock refuses a clock that differs from the cluster's by more than ClockMargin, unless a value that expires at soonest is
// alive by both clocks. A Writer judges by this machine's clock which values have expired.
func CheckClock(ctx context.Context, c *client.Client, soonest time.Time) error {
	err := compareClocks(ctx, c)
	if wrong, ok := errors.AsType[clockError](err); ok && wrong.spares(soonest) {
		return nil
	}
	return err
}

// compareClocks returns a clockError if the clocks differ by more than ClockMargin. A cluster that does not say its time passes.
func compareClocks(ctx context.Context, c *client.Client) error {
	before := time.Now()
	at, err := c.Clock(ctx)
	if err != nil && mayPass(err) {
		return fmt.Errorf("asking for the cluster's time: %w", err)
	}
	switch ahead, behind := before.Sub(at), time.Until(at); {
	case at.IsZero():
	case ahead > ClockMargin:
		return clockError{ahead, "ahead of the cluster's, so live values would be left out as expired"}
	case behind > ClockMargin:
		return clockError{-behind, "behind the cluster's, so values would expire at the wrong time"}
	}
	return nil
}

func (w *Writer) askClock() error {
	return w.persist("values that expire", func(ctx context.Context) error { return compareClocks(ctx, w.client) })
}

// checkClock refuses a wrong clock, unless each value of the batch is alive by both clocks.
func (w *Writer) checkClock(batch []*task) error {
	err := w.clock()
	wrong, ok := errors.AsType[clockError](err)
	if !ok {
		return err
	}
	for _, t := range batch {
		if slices.ContainsFunc(t.Values, func(v Value) bool { return !wrong.spares(v.Expires) }) {
			return err
		}
	}
	w.clockAhead.Store(int64(wrong.ahead))
	w.note(fmt.Sprintf("this machine's clock differs from the cluster's by %s; values expire by the cluster's clock",
		wrong.ahead.Abs().Round(time.Second)))
	return nil
}

type clockError struct {
	ahead  time.Duration
	effect string
}

// spares reports whether a value with this expiry is alive by both clocks.
func (e clockError) spares(expires time.Time) bool {
	return expires.IsZero() || time.Until(expires) > max(-e.ahead, 0)+ClockMargin
}

func (e clockError) Error() string {
	return fmt.Sprintf("this machine's clock is %s %s; correct the clock that is wrong", e.ahead.Abs().Round(time.Second), e.effect)
}
