package main

import (
	"fmt"
	"strings"
)

// waitingChange is the line that says what a change of the layout waits for. With --watch, the transfers say that.
func (st clusterStatus) waitingChange() []told {
	t := st.ownTransfers
	if t == nil || !t.Changing || st.Change != nil {
		return nil
	}
	text := fmt.Sprintf("change to epoch %d: under way", t.Epoch)
	if len(t.WaitingFor) > 0 {
		text = fmt.Sprintf("change to epoch %d: waiting for those %s", t.Epoch, strings.Join(t.WaitingFor, "; "))
	}
	return []told{{"change", text, ""}}
}
