package client

import "time"

// The states of HealStatus. Later releases may add states.
const (
	HealOff       = "off"       // no member has --heal-after
	HealOn        = "on"        // all members are alive, and have the setting
	HealPaused    = "paused"    // an operator has paused healing
	HealCountdown = "countdown" // one member is down, and the others will give it up
	HealHeld      = "held"      // a guard prevents healing
	HealRestoring = "restoring" // the members have given one up, and restore its copies
)

// HealStatus says what a cluster with --heal-after does about a dead member.
type HealStatus struct {
	State string `json:"state"`
	// Text is the whole status as one line for people, with the time left or the guard.
	Text string `json:"text"`
	// Member is the name of the member that is down, or whose copies are being restored.
	Member string `json:"member,omitempty"`
	// Spare is the name of the node that takes the member's place.
	Spare string `json:"spare,omitempty"`
	// Guard names the guard of HealHeld.
	Guard string `json:"guard,omitempty"`
	// SecondsLeft is the rest of the wait. The wait also runs while a guard holds.
	SecondsLeft float64 `json:"seconds_left,omitempty"`
	// PausedUntil is the end of a pause that has one.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// Last is the latest healing, or nil.
	Last *Healed `json:"last,omitempty"`
}

// Healed describes one healing.
type Healed struct {
	Time   time.Time `json:"time"`
	Member string    `json:"member"`          // that was given up
	Spare  string    `json:"spare,omitempty"` // empty: the other members took its partitions
}
