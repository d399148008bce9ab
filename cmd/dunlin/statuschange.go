package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/client"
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

// blockedJoin is the line that names the command for a new node beside a dead member, unless the nodes name that command themselves.
// They do not if the join lacks votes, or if the member has died after its own part of the present step.
func (st clusterStatus) blockedJoin() []told {
	advises := func(text string) bool { return strings.Contains(text, " --with ") }
	if t := st.ownTransfers; t != nil && slices.ContainsFunc(t.WaitingFor, advises) {
		return nil
	}
	// After a removal, the new node may be that member's replacement.
	if slices.ContainsFunc(st.Members, func(m client.MemberReport) bool { return m.State == "removed" || advises(m.Reason) }) {
		return nil
	}
	var line []told
	for _, old := range st.Members {
		for _, m := range st.Members {
			isNew := m.Alive && (m.State == "waiting" || m.State == "joining")
			if !isNew || old.Alive || old.State != "member" || m.Region != old.Region {
				continue
			}
			text := fmt.Sprintf("the join of %s waits for %s: start %[2]s, or give it up for good with dunlin replace %[2]s --with %[1]s",
				m.Name, old.Name)
			if line = []told{{"join", text, ""}}; m.Zone == old.Zone {
				return line
			}
		}
	}
	return line
}
