// Package giveup decides whether a cluster gives up a dead member without an operator, and which nodes take its partitions.
//
// Decide is pure: the package knows no clock, disk or network, and has no goroutines. DESIGN.md has the reason for each guard.
package giveup

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/ring"
)

// Guard names a rule that can prevent a healing. The names appear in the HTTP interface.
type Guard string

// The guards.
const (
	Setting    Guard = "setting"
	Paused     Guard = "paused"
	Several    Guard = "several_down"
	Disputed   Guard = "disputed"
	Unsound    Guard = "unsound"
	Restoring  Guard = "restoring"
	Votes      Guard = "votes"
	OnlyCopy   Guard = "only_copy"
	Region     Guard = "region"
	Replicas   Guard = "replicas"
	Zone       Guard = "zone"
	Room       Guard = "room"
	Spare      Guard = "spare"
	Hints      Guard = "hints"
	Uncompared Guard = "uncompared"
)

// Hold is the objection of a guard.
type Hold struct {
	Guard  Guard
	Reason string // for people
}

func hold(g Guard, format string, args ...any) *Hold { return &Hold{g, fmt.Sprintf(format, args...)} }

// Verdict is the result of Decide.
type Verdict struct {
	Down []ring.Member // the members that gave no answer
	Hold *Hold         // nil: no guard objects
	Left time.Duration // the longest rest of any member's wait

	// Without a Hold, these fields say how the one member in Down is given up.
	Next  ring.Layout
	Spare string // empty: the other members take its partitions
}

// Due reports whether Next is to be proposed now.
func (v Verdict) Due() bool { return len(v.Down) > 0 && v.Hold == nil && v.Left == 0 }

// Decide judges the survey of a ready member. During the wait it already reports the guards that time alone does not satisfy.
func Decide(found survey.Result) (v Verdict) {
	c := facts{Result: found}
	for _, m := range found.Epochs.Members() {
		switch {
		case found.Epochs.Removed(m.ID):
		case found.Members[m.ID].Down():
			v.Down = append(v.Down, m)
		default:
			c.up = append(c.up, m.ID)
		}
	}
	if v.Hold = first(c.setting, c.paused); v.Hold != nil || len(v.Down) == 0 {
		return v
	}
	if len(v.Down) > 1 {
		v.Hold = hold(Several, "%d members do not answer, and they may serve beyond a split. Start them, or see dunlin remove", len(v.Down))
		return v
	}
	c.lost = v.Down[0]
	for _, id := range c.up {
		v.Left = max(v.Left, c.Members[id].Healing.Left)
	}
	if v.Hold = first(c.disputed, c.restoring, c.onlyCopy, c.unsound, c.votes); v.Hold != nil {
		return v
	}
	if v.Next, v.Spare, v.Hold = c.plan(); v.Hold == nil && v.Left == 0 {
		v.Hold = first(c.hints, c.uncompared)
	}
	return v
}

// facts are what the guards judge.
type facts struct {
	survey.Result
	up   []ring.NodeID // the members that have answered
	lost ring.Member
}

func first(guards ...func() *Hold) *Hold {
	for _, guard := range guards {
		if h := guard(); h != nil {
			return h
		}
	}
	return nil
}

// anyMember objects if a live member matches. The format gets the names of those members.
func (c facts) anyMember(g Guard, format string, matches func(*survey.Healing) bool) *Hold {
	var names []string
	for _, id := range c.up {
		if m := c.Members[id]; matches(m.Healing) {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return hold(g, format, strings.Join(names, ", "))
}

func (c facts) setting() *Hold {
	return c.anyMember(Setting, "--heal-after is not in effect on %s. Every member needs the setting, and a release that has it",
		func(h *survey.Healing) bool { return h == nil })
}

func (c facts) paused() *Hold {
	return c.anyMember(Paused, "healing is paused on %s", func(h *survey.Healing) bool { return h.Paused })
}

func (c facts) disputed() *Hold {
	return c.anyMember(Disputed, "gossip on %s does not list it as the only dead member", func(h *survey.Healing) bool {
		return !slices.Equal(h.Misses, []ring.NodeID{c.lost.ID})
	})
}

func (c facts) unsound() *Hold {
	for _, id := range c.up {
		if fault := c.Members[id].Fault(); fault != "" {
			return &Hold{Unsound, fault}
		}
	}
	return c.anyMember(Unsound, "the layout differs on %s", func(h *survey.Healing) bool { return h.Epoch != c.Epochs.Newest().Epoch() })
}

// restoring lets a node go that has died while it was filled, because the older epoch holds all that the node held.
func (c facts) restoring() *Hold {
	base := c.Epochs.Base()
	if _, old := base.Member(c.lost.ID); !old {
		return nil
	}
	for _, m := range base.Members() {
		if c.Epochs.Removed(m.ID) {
			return hold(Restoring, "the copies of %s are not restored yet, so %s may hold the last copy of a write", m.Name, c.lost.Name)
		}
	}
	return nil
}

func (c facts) votes() *Hold {
	newest, votes := c.Epochs.Newest(), 0
	for _, id := range c.up {
		if _, voter := newest.Member(id); voter && !c.Members[id].Healing.Voteless {
			votes++
		}
	}
	if 2*votes > len(newest.Members()) {
		return nil
	}
	return hold(Votes, "only %d of %d members can vote. If %s is lost for good, run `%s`",
		votes, len(newest.Members()), c.lost.Name, c.command())
}

// command returns the command with which an operator gives up the lost member.
func (c facts) command() string {
	switch spares := c.spares(); {
	case len(c.up) == 1:
		return "dunlin remove " + c.lost.Name + " --force"
	case len(spares) == 0:
		return "dunlin remove " + c.lost.Name
	case spares[0].Name == c.lost.Name:
		return "dunlin replace " + c.lost.Name
	default:
		return "dunlin replace " + c.lost.Name + " --with " + spares[0].Name
	}
}

// onlyCopy objects if a default quorum of some partition can consist of the lost member and of removed ones. That covers strong buckets:
// a majority of all primaries includes a majority in some region.
func (c facts) onlyCopy() *Hold {
	stays := func(id ring.NodeID) bool { return id != c.lost.ID && !c.Epochs.Removed(id) }
	for _, r := range c.Epochs.Rings() {
		for _, p := range r.Owned(c.lost.ID) {
			primaries := r.PrimariesIn(p, c.lost.RegionName())
			if gone := slices.DeleteFunc(slices.Clone(primaries), stays); 2*len(gone) > len(primaries) {
				return hold(OnlyCopy, "%s may hold the only copy of some %s. If %[1]s is lost for good, run `%[3]s`",
					c.lost.Name, c.keysOf(p), c.command())
			}
		}
	}
	for _, id := range c.up { // only an exchange with the lost member would clear this damage
		if m := c.Members[id]; slices.ContainsFunc(m.Doubts[survey.Damaged], c.wasHeld) {
			return hold(OnlyCopy, "%s has lost writes, of which %s may hold the only copy. If %[2]s is lost for good, run `%s`",
				m.Name, c.lost.Name, c.command())
		}
	}
	return nil
}

// wasHeld reports whether the lost member holds a partition, which another member has named.
func (c facts) wasHeld(p int) bool {
	return p >= 0 && p < c.Epochs.Partitions() && c.Epochs.Holds(p, c.lost.ID)
}

// keysOf names the keys of a partition for a message.
func (c facts) keysOf(p int) string {
	newest := c.Epochs.Newest()
	for _, b := range newest.Layout().Buckets {
		if first, _ := newest.PartitionsOf(b.Bucket); first == p-p%newest.Q() {
			return "keys of bucket " + b.Bucket
		}
	}
	return "keys"
}

func (c facts) hints() *Hold {
	return c.anyMember(Hints, "hints for live members wait on %s", func(h *survey.Healing) bool { return h.Hints })
}

func (c facts) uncompared() *Hold {
	return c.anyMember(Uncompared, "the last comparison of the remaining copies has not ended on %s",
		func(h *survey.Healing) bool { return !h.Compared })
}
