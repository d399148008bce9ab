package epochs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// Attendance says how many members of a layout answer.
type Attendance int

// A restarted member votes only when most of the other members have answered it. In a BareMajority, just half of the others can
// answer, and a decision needs every vote. So only there does a restart block the changes that a majority could make.
const (
	NoMajority   Attendance = iota
	BareMajority            // one more member answers than does not: two of three, three of five
	AmpleMajority
)

// Attend returns the attendance of the members of l.
func Attend(l ring.Layout, alive func(ring.NodeID) bool) Attendance {
	lead := 0
	for _, m := range l.Members {
		if alive(m.ID) {
			lead++
		} else {
			lead--
		}
	}
	switch {
	case lead <= 0:
		return NoMajority
	case lead == 1 && len(l.Members) > 1:
		return BareMajority
	}
	return AmpleMajority
}

// silent names the members that a change waits for, and that do not answer, in alphabetical order.
func silent(live []ring.Layout, alive func(ring.NodeID) bool) (names []string) {
	for _, id := range (State{Layouts: live}).WaitedFor() {
		if !alive(id) {
			m, _ := Find(live, id.String())
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// VoteAdvice says what an operator can do about a change that lacks votes.
func VoteAdvice(live []ring.Layout, alive func(ring.NodeID) bool) string {
	names := silent(live, alive)
	start, all := "start "+strings.Join(names, ", "), strings.Join(names, " ")
	switch attendance := Attend(live[len(live)-1], alive); {
	case attendance == AmpleMajority:
		return "wait a few seconds; if this lasts, check that the members reach each other's RPC ports"
	case attendance == NoMajority:
		return start + " with their own directories: check the mounts. " +
			"If half of the members or more are lost for good, see dunlin remove --force"
	case len(names) == 1:
		return fmt.Sprintf("%s with its directory. If that is lost for good, run `dunlin replace %s` or `dunlin remove %[2]s`", start, all)
	}
	return fmt.Sprintf("%s with their directories. If those are lost for good, run `dunlin remove %s`; new nodes then join by themselves",
		start, all)
}

// MaySkipVote returns nil if the removal in next may be forced although the operator has not asked for force. The caller has found
// that a restarted member cannot vote. Errors wrap ErrRequest.
func MaySkipVote(live []ring.Layout, next ring.Layout, alive func(ring.NodeID) bool) error {
	const cause = "a restarted member cannot vote"
	newest := live[len(live)-1]
	if Attend(newest, alive) != BareMajority {
		return Refuse("%s: %s", cause, VoteAdvice(live, alive))
	}
	if others := silent(live, func(id ring.NodeID) bool { return alive(id) || next.IsRemoved(id) }); len(others) > 0 {
		return Refuse("%s, so this change needs an answer from %s: %s", cause, strings.Join(others, ", "), VoteAdvice(live, alive))
	}
	if len(newest.Lineages) >= ring.MaxLineages {
		return Refuse("%s, and the cluster has used all of its %d removals without a vote: start a member that is down, "+
			"or restore a backup into a new cluster", cause, ring.MaxLineages)
	}
	buckets, err := StrongAtRisk(live, next)
	if err != nil || len(buckets) == 0 {
		return err
	}
	return Refuse("%s, and keys of the strong bucket %s would lose a majority of their replicas. Bring a member back. "+
		"If they are all stopped for good, run `dunlin remove %s --force`", cause, buckets[0], strings.Join(silent(live, alive), " "))
}

// RisksDefaultWrites reports whether a write with the default quorum may be only on the silent member lost and on other members that
// are silent or removed. Fewer than three replicas do not count: they promise no write that outlasts two disks.
func RisksDefaultWrites(live []*ring.Ring, lost ring.NodeID, alive func(ring.NodeID) bool) bool {
	for _, r := range live {
		m, member := r.Member(lost)
		if !member {
			continue
		}
		for _, p := range r.Owned(lost) {
			primaries := r.PrimariesIn(p, m.RegionName())
			away := slices.DeleteFunc(slices.Clone(primaries), alive)
			if len(primaries) >= 3 && len(away) > len(primaries)/2 {
				return true
			}
		}
	}
	return false
}
