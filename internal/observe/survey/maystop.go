package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// Verdict says whether a node may stop. The texts are for people.
type Verdict struct {
	Yes    bool
	Reason string
	Costs  []string // of a yes: what fails or waits while the node is stopped, however long the operator waits before
}

// MayStop judges a result of TakeWithLinks: can the other members do without this node? The node need not be a member. MayStop is pure.
// DESIGN.md has the reason for each rule.
func MayStop(r Result, id ring.NodeID, name string) Verdict {
	if r.Epochs == nil {
		if id == r.Self {
			return Verdict{Yes: true, Reason: name + ", the node that answers, is not ready, so it serves no clients"}
		}
		return Verdict{Reason: "the node that answers is not ready; ask another node"}
	}
	s := stop{Result: r, id: id, name: name}
	for _, m := range r.Epochs.Members() {
		if m.ID != id && !r.Epochs.Removed(m.ID) {
			s.others = append(s.others, m.ID)
		}
	}
	var yes, no string
	switch node, member := r.Members[id]; {
	case r.Epochs.Removed(id):
		return Verdict{Yes: true, Reason: name + " was removed"}
	case !member:
		no = s.mayHaveJoined()
		return Verdict{Yes: no == "", Reason: cmp.Or(no, name+" is no member")}
	case node.has(NotReady) || node.Stopping:
		yes = name + " is not ready, so it serves no clients"
	case node.has(Silent):
		yes, no = name+" is down already, or cut off from all other members", s.mayStillServe()
	case slices.ContainsFunc(diskFaults, node.has):
		yes = "the disk of " + name + " misses writes already, and all other members answer"
		no = cmp.Or(s.absent(), s.unfit(), s.lacking(Filling, Damaged))
	case len(s.others) == 0:
		yes, no = name+" is the only member", s.change()
	default:
		yes = "all other members are ready and up to date"
		no = cmp.Or(s.absent(), s.unfit(), s.change(), s.lacking(Filling, Damaged), s.hints(), s.lacking(Uncompared))
	}
	if no != "" {
		return Verdict{Reason: no}
	}
	return Verdict{Yes: true, Reason: yes, Costs: s.costs()}
}

var diskFaults = []Reason{DiskStalled, DiskFailing, DiskFull}

// objections has a text for the members that report a reason.
var objections = map[Reason]string{
	DiskStalled: "the disk is stalled on %s",
	DiskFailing: "the disk is failing on %s",
	DiskFull:    "the disk is full on %s",
	Filling:     "replicas are still being filled on %s",
	Damaged:     "damage is not yet healed on %s",
	Uncompared:  "%s may lack writes until the next comparison of the replicas",
}

// has reports whether the member is in a state. Use it for the reasons that concern a whole node, which may own no partition.
func (m Member) has(state Reason) bool {
	_, listed := m.Doubts[state]
	return listed
}

// stop is the stop of one node. A method that checks a rule returns its objection, or "".
type stop struct {
	Result
	id     ring.NodeID
	name   string
	others []ring.NodeID // the members that remain
}

// anyOther puts the names of the other members that match into the format. It returns "" if none matches.
func (s stop) anyOther(format string, matches func(Member) bool) string {
	var names []string
	for _, id := range s.others {
		if m := s.Members[id]; matches(m) {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(format, shortList(names))
}

func shortList(names []string) string {
	const most = 5
	if slices.Sort(names); len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

func (s stop) absent() string {
	return cmp.Or(
		s.anyOther("no answer from %s", func(m Member) bool { return m.has(Silent) }),
		s.anyOther("a stop is under way on %s", func(m Member) bool { return m.Stopping }),
		s.anyOther("no service on %s", func(m Member) bool { return m.has(NotReady) }))
}

func (s stop) reachedBy() string {
	return s.anyOther("%s", func(m Member) bool { return slices.Contains(m.Reaches, s.id) })
}

// mayHaveJoined objects if the layout of the node that asked may be out of date.
func (s stop) mayHaveJoined() string {
	if names := s.reachedBy(); names != "" {
		return s.name + " counts as a member on " + names
	}
	answering := slices.DeleteFunc(slices.Clone(s.others), func(id ring.NodeID) bool { return s.Members[id].has(Silent) })
	if 2*len(answering) < len(s.others) {
		return s.absent() + ", so " + s.name + " may have become a member"
	}
	return ""
}

// mayStillServe objects unless all other members confirm that the node is silent.
func (s stop) mayStillServe() string {
	if names := s.reachedBy(); names != "" {
		return fmt.Sprintf("%s gives %s no answer, but seems alive to %s", s.name, s.Members[s.Self].Name, names)
	}
	if absent := s.absent(); absent != "" {
		return s.name + " does not answer, but may serve beyond a split: " + absent
	}
	return ""
}

// unfit objects if the other members cannot form quorums. A fault that the node shares does not count: the cure must begin somewhere.
func (s stop) unfit() string {
	node := s.Members[s.id]
	for _, fault := range diskFaults {
		if no := s.anyOther(objections[fault], func(m Member) bool { return m.has(fault) && !node.has(fault) }); no != "" {
			return no
		}
	}
	for _, id := range s.others {
		if names := s.anyOther("%s", func(m Member) bool { return !slices.Contains(m.Reaches, id) }); names != "" {
			return names + " cannot reach " + s.Members[id].Name
		}
	}
	if !s.Epochs.Newest().HasStrong() || node.NoFsync {
		return ""
	}
	return s.anyOther("strong buckets get no votes from %s; set --durability fsync there", func(m Member) bool { return m.NoFsync })
}

func (s stop) change() string {
	changing := s.Epochs.Changing()
	for _, m := range s.Members {
		changing = changing || m.Changing
	}
	if changing {
		return "a layout change is under way"
	}
	return ""
}

// lacking objects if another replica of the node's partitions may lack writes.
func (s stop) lacking(why ...Reason) string {
	for _, reason := range why {
		if no := s.anyOther(objections[reason], func(m Member) bool { return s.doubts(m, reason) }); no != "" {
			return no
		}
	}
	return ""
}

// doubts reports whether a member lists one of the node's partitions for a reason.
func (s stop) doubts(m Member, reason Reason) bool {
	held := func(p int) bool { return p >= 0 && p < s.Epochs.Partitions() && s.Epochs.Holds(p, s.id) }
	for listed, partitions := range m.Doubts {
		if listed.known() == reason && slices.ContainsFunc(partitions, held) {
			return true
		}
	}
	return false
}

// hints also objects to the node's own hints, which its stop would withhold.
func (s stop) hints() string {
	if len(s.Members[s.id].Doubts[Hints]) > 0 {
		return "hints wait on " + s.name
	}
	return s.anyOther("hints wait on %s", func(m Member) bool { return s.doubts(m, Hints) })
}
