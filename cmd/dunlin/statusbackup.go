package main

import (
	"fmt"
	"time"
)

// lastBackup is the line about the last complete backup, if the cluster has had one.
func (st clusterStatus) lastBackup() []told {
	if st.LastBackup.IsZero() {
		return nil
	}
	age := roughly(st.clock.Sub(st.LastBackup).Seconds()) + " ago"
	switch {
	case st.LastBackup.Sub(st.clock) > time.Minute:
		age = "in the future, so a clock was wrong"
	case st.clock.Sub(st.LastBackup) < 2*time.Hour: // status --watch prints each change of the line
		age = "less than 2 h ago"
	}
	return []told{{"backup", fmt.Sprintf("last backup: %s, %s", st.LastBackup.Format(time.RFC3339), age), "last backup: not known"}}
}
