package cluster

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

// The directory of c is copied. Since then all other machines were replaced: d and e have joined, and a and b have left. After a loss of power, the disk of
// c is gone, the copy is put back, and the operator deletes what the nodes know of each other's starts, as the manual says. c knows neither d nor e. It must
// not serve by its old epoch, in which it is alone.
func TestACopyThatKnowsNobodyOfTheOthersIsTakenForOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(3)
		copied := cfgs[2].State.(*memState).copy()
		all := append([]*Cluster{}, nodes...)
		for i, name := range []string{"d", "e"} {
			cfgs = append(cfgs, w.config(name, "c@"+addrOf(3)))
			all = append(all, w.startJournaled(cfgs[3+i], addrOf(4+i)))
			w.awaitEpoch(time.Minute, uint64(2+i), all...)
		}
		w.awaitVoters(all...)
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionLeave, Node: "a"})
		w.awaitEpoch(time.Minute, 4, all[1:]...)
		w.kill(nodes[0])
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionLeave, Node: "b"})
		w.awaitEpoch(time.Minute, 5, all[2:]...)
		for _, n := range all[1:] {
			w.kill(n)
		}
		time.Sleep(time.Minute)

		cfgs[2].State = copied
		for i := 2; i < 5; i++ {
			s := cfgs[i].State.(*memState)
			delete(s.files, keySeen)
			delete(s.files, keyFrames)
			cfgs[i].Fresh = false
			all[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		w.awaitText(5*time.Minute, all[2], RolledBack)
	})
}
