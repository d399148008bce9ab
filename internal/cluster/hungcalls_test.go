package cluster

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

// e was started again. Since then the calls between d and e hang, though gossip passes. All others reach both. A change for which these two need nothing of
// each other takes a second where a node believes gossip, and a few where it has to ask others.
func TestCallsThatHangDoNotHoldUpAChange(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.awaitVoters(nodes...)
		w.kill(nodes[4])
		cfgs[4].Fresh = false
		nodes[4] = w.startWith(cfgs[4], addrOf(5), func(e *Cluster) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.cut[[2]*Cluster{nodes[3], e}], w.cut[[2]*Cluster{e, nodes[3]}] = true, true
		})
		w.awaitWhole(time.Minute, nodes...)
		for weight := 2; weight < 8; weight++ {
			time.Sleep(3 * time.Minute)
			l := apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: weight})
			w.awaitEpoch(15*time.Second, l.Epoch, nodes...)
		}
	})
}
