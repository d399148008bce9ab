package apitest

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/observe/survey"
)

// SelfHealing is an admin.SelfHealing that answers with its fields. It is not safe for concurrent changes.
type SelfHealing struct {
	Setting   bool
	Unfilled  error
	Shown     *client.HealStatus
	Err       error         // of Pause and Resume
	PausedFor time.Duration // the argument of the latest Pause
}

// Status implements admin.SelfHealing.
func (s *SelfHealing) Status(survey.Result) *client.HealStatus { return s.Shown }

// Enabled implements admin.SelfHealing.
func (s *SelfHealing) Enabled() bool { return s.Setting }

// Filled implements admin.SelfHealing.
func (s *SelfHealing) Filled() error { return s.Unfilled }

// Pause implements admin.SelfHealing.
func (s *SelfHealing) Pause(_ context.Context, d time.Duration) error {
	s.PausedFor, s.Shown = d, &client.HealStatus{State: client.HealPaused, Text: "paused"}
	return s.Err
}

// Resume implements admin.SelfHealing.
func (s *SelfHealing) Resume(context.Context) error {
	s.Shown = &client.HealStatus{State: client.HealOn, Text: "on"}
	return s.Err
}
