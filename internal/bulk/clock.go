package bulk

import (
	"context"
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
		return clockError{behind, "behind the cluster's, so values would expire at the wrong time"}
	}
	return nil
}

type clockError struct {
	by     time.Duration
	effect string
}

func (e clockError) Error() string {
	return fmt.Sprintf("this machine's clock is %s %s; correct the clock that is wrong", e.by.Round(time.Second), e.effect)
}
