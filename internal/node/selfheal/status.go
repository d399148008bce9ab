package selfheal

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/node/giveup"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/ring"
)

// Last returns the latest healing, or nil.
func (k *Keeper) Last() *client.Healed {
	r, _, known := k.lastHealing()
	if !known {
		return nil
	}
	return &client.Healed{Time: time.UnixMilli(r.written).UTC(), Member: r.member, Spare: r.spare}
}

// Status implements admin.SelfHealing.
func (k *Keeper) Status(found survey.Result) *client.HealStatus {
	if found.Epochs == nil {
		return nil
	}
	var after time.Duration
	paused, until := k.pause()
	for _, m := range found.Members {
		if h := m.Healing; h != nil {
			if after = max(after, h.After); h.Paused && !paused {
				paused, until = true, h.PausedUntil
			}
		}
	}
	v := giveup.Decide(found)
	s := &client.HealStatus{Member: names(v.Down), Last: k.Last()}
	_, id, _ := k.lastHealing()
	_, restoring := found.Epochs.Member(id)
	left := (v.Left + time.Second - 1).Truncate(time.Second)
	switch {
	case paused && until.IsZero():
		s.State, s.Text = client.HealPaused, "paused until `dunlin healing resume`"
	case paused:
		s.State, s.PausedUntil = client.HealPaused, until
		s.Text = fmt.Sprintf("paused for another %s, or until `dunlin healing resume`", until.Sub(k.Now()).Round(time.Second))
	case after == 0:
		s.State, s.Member, s.Text = client.HealOff, "", "off, because no member has --heal-after"
	case v.Hold != nil:
		s.State, s.Guard, s.SecondsLeft, s.Text = client.HealHeld, string(v.Hold.Guard), left.Seconds(), "held: "+v.Hold.Reason
		if s.Member != "" {
			s.Text = "held for " + s.Member + ": " + v.Hold.Reason
		}
	case len(v.Down) > 0:
		s.State, s.Spare, s.SecondsLeft = client.HealCountdown, v.Spare, left.Seconds()
		s.Text = fmt.Sprintf("in %s, %s is given up for good, and %s; `dunlin healing pause` prevents that", left, s.Member, heirs(v.Spare))
	case s.Last != nil && restoring:
		s.State, s.Member, s.Spare = client.HealRestoring, s.Last.Member, s.Last.Spare
		s.Text = s.Member + " was given up, and " + heirs(s.Spare)
	default:
		s.State, s.Text = client.HealOn, fmt.Sprintf("on; a member that is down for %s is given up", after)
	}
	if paused && after == 0 {
		s.Text += "; no member has --heal-after"
	}
	return s
}

func names(members []ring.Member) string {
	var all []string
	for _, m := range members {
		all = append(all, m.Name)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func heirs(spare string) string {
	if spare == "" {
		return "the other members take its partitions"
	}
	return "the spare " + spare + " takes its partitions"
}
