package admin

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/observe/survey"
)

// SelfHealing is the work of --heal-after. Every node has it, also without the setting.
type SelfHealing interface {
	// Status judges a survey. Status returns nil if the survey is that of a node which is no ready member.
	Status(found survey.Result) *client.HealStatus
	// Pause stops healing in the whole cluster for a time, or until Resume if the time is 0. An error says in words why the pause may not hold.
	Pause(ctx context.Context, d time.Duration) error
	// Resume ends a pause, if there is one. Errors are like those of Pause.
	Resume(ctx context.Context) error
	// Enabled reports whether this node has the setting.
	Enabled() bool
	// Filled returns nil once this node's join has ended. Before that, the error says what the join waits for. Filled does not block.
	Filled() error
}
