package bulk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// ClockMargin is how much the clocks of this machine and of the nodes may differ.
const ClockMargin = time.Minute

// CheckClock refuses a clock that differs from the cluster's by more than ClockMargin. A Writer judges by this machine's clock
// which values have expired. A cluster that does not say its time passes.
func CheckClock(ctx context.Context, c *client.Client) error {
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
	return w.persist("values that expire", func(ctx context.Context) error { return CheckClock(ctx, w.client) })
}

// checkClock refuses a wrong clock, unless each value of the batch is alive by both clocks.
func (w *Writer) checkClock(batch []*task) error {
	err := w.clock()
	wrong, ok := errors.AsType[clockError](err)
	if !ok {
		return err
	}
	later := time.Now().Add(max(-wrong.ahead, 0))
	for _, t := range batch {
		for _, v := range t.Values {
			if !v.Expires.IsZero() && v.Expires.Sub(later) < ClockMargin {
				return err
			}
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

func (e clockError) Error() string {
	return fmt.Sprintf("this machine's clock is %s %s; correct the clock that is wrong", e.ahead.Abs().Round(time.Second), e.effect)
}
