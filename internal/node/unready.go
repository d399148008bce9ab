package node

import (
	"context"
	"log/slog"
	"regexp"
	"sync"
	"time"
)

// unreadyAfter is how long a node may be not ready without a warning. An ordinary start takes less.
const unreadyAfter = 10 * time.Second

// durationText matches a countdown in a reason. A countdown does not make the reason a new one.
var durationText = regexp.MustCompile(`\b(\d+(\.\d+)?(h|ms|m|s))+\b`)

// watchReadiness writes the reason of /readyz to the log, since an operator of containers often sees only the log.
func (n *Node) watchReadiness(context.Context) error {
	ctx, stop := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	ready := n.view().Ready
	watching.Go(func() { logUnready(ctx, n.log, ready) })
	n.onStop(func() { stop(); watching.Wait() })
	return nil
}

// logUnready logs ready's error when the node has not been ready for unreadyAfter, then each new reason, and the end.
func logUnready(ctx context.Context, log *slog.Logger, ready func() error) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	lastReady, logged := time.Now(), ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		err := ready()
		if err == nil {
			if logged != "" {
				log.Info("this node is ready now", "op", "ready")
			}
			lastReady, logged = time.Now(), ""
			continue
		}
		if reason := durationText.ReplaceAllString(err.Error(), ""); reason != logged && time.Since(lastReady) >= unreadyAfter {
			logged = reason
			log.Warn("this node is not ready, and answers 503; follow the advice in err", "op", "ready", "err", err)
		}
	}
}
