package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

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

// Healing returns what the cluster does about a dead member. If the node is of release 0.5 or older, the error wraps ErrNotFound.
func (c *Client) Healing(ctx context.Context) (HealStatus, error) {
	return c.askHealing(ctx, http.MethodGet, "/cluster/healing", nil)
}

// PauseHealing pauses healing in the whole cluster for the time d, or until ResumeHealing if d is 0. The pause replaces an earlier one.
// After an error, the pause may or may not hold.
func (c *Client) PauseHealing(ctx context.Context, d time.Duration) (HealStatus, error) {
	q := url.Values{}
	if d != 0 {
		q.Set("for", d.String())
	}
	return c.askHealing(ctx, http.MethodPost, "/cluster/healing/pause", q)
}

// ResumeHealing ends the pause, if there is one.
func (c *Client) ResumeHealing(ctx context.Context) (HealStatus, error) {
	return c.askHealing(ctx, http.MethodPost, "/cluster/healing/resume", nil)
}

func (c *Client) askHealing(ctx context.Context, method, path string, q url.Values) (status HealStatus, err error) {
	a, err := c.do(ctx, &request{method: method, path: path, query: q, repeat: true})
	if err != nil {
		return status, err
	}
	if err := json.Unmarshal(a.body, &status); err != nil {
		return status, fmt.Errorf("client: %s: %w", path, err)
	}
	return status, nil
}
