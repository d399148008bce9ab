package node

import (
	"time"

	"github.com/dunlindb/dunlin/internal/health"
)

// sickStopLimit is how long a stop waits for a sick disk.
const sickStopLimit = drainTimeout + leaveTimeout

// stopOrGiveUp is Stop for a caller that ends the process afterwards. If the disk is sick, it may leave the directory as a crash would.
func (n *Node) stopOrGiveUp() error {
	stopped := make(chan error, 1)
	go func() { stopped <- n.Stop() }()
	for {
		select {
		case err := <-stopped:
			return err
		case <-time.After(sickStopLimit):
		}
		if v := n.health.Verdict(); v.Avoided || v.Disk.Sickness == health.DiskFailing {
			n.log.Error("the disk is stalled or failing, so the node exits without closing its files; "+
				"repair the disk, and the next start replays the journal", "op", "close")
			return nil
		}
	}
}
