package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/internal/peer"
)

// SelfHealing is the work of --heal-after. Every node has it, also without the setting.
type SelfHealing interface {
	// Status judges a survey. Status returns nil if the survey is that of a node which is no ready member.
	Status(found survey.Result) *client.HealStatus
	// Pause stops healing in the whole cluster for a time, or until Resume if the time is 0.
	// An error says in words why the pause may not hold.
	Pause(ctx context.Context, d time.Duration) error
	// Resume ends a pause, if there is one. Errors are like those of Pause.
	Resume(ctx context.Context) error
	// Enabled reports whether this node has the setting.
	Enabled() bool
	// Filled returns nil once this node's join has ended. Before that, the error says what the join waits for. Filled does not block.
	Filled() error
}

const (
	// pauseTimeout is how long the members have to store a pause. With the survey, the answer takes less than clients wait.
	pauseTimeout = 4 * time.Second
	longestPause = 10 * 365 * 24 * time.Hour
)

// HealStatus shows what the cluster does about a dead member.
func (a *API) HealStatus(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	ctx, cancel := context.WithTimeout(r.Context(), overviewTimeout)
	defer cancel()
	status := a.healStatus(a.deps.Survey(ctx))
	if status == nil {
		return noHealStatus()
	}
	return web.WriteJSON(w, http.StatusOK, status)
}

// PauseHealing pauses healing in the whole cluster.
func (a *API) PauseHealing(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	d, p := q.Duration("for", 0, time.Millisecond, longestPause)
	if p != nil {
		return p
	}
	return a.steerHealing(w, r, func(ctx context.Context) error { return a.deps.SelfHealing.Pause(ctx, d) })
}

// ResumeHealing ends a pause.
func (a *API) ResumeHealing(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	return a.steerHealing(w, r, func(ctx context.Context) error { return a.deps.SelfHealing.Resume(ctx) })
}

// steerHealing stores a pause or its end, and answers with the resulting status.
func (a *API) steerHealing(w http.ResponseWriter, r *http.Request, store func(context.Context) error) *web.Problem {
	if a.deps.SelfHealing == nil {
		return noHealStatus()
	}
	ctx, cancel := context.WithTimeout(r.Context(), pauseTimeout)
	defer cancel()
	if err := store(ctx); err != nil {
		p := web.NewProblem(http.StatusServiceUnavailable, "membership", err.Error())
		p.Outcome = peer.Indeterminate // some members may have stored it
		return p
	}
	return a.HealStatus(w, r, nil)
}

func (a *API) healStatus(found survey.Result) *client.HealStatus {
	if a.deps.SelfHealing == nil {
		return nil
	}
	return a.deps.SelfHealing.Status(found)
}

func noHealStatus() *web.Problem {
	return web.NewProblem(http.StatusServiceUnavailable, "not-ready", "this node does not know the state of healing; ask a ready member")
}
