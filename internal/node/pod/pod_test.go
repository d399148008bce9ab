package pod

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/ring"
)

var errSilent = errors.New("timeout")

// scene is what a pod finds from a second after SIGTERM on.
type scene struct {
	from          int
	first, pods   int
	err           error
	needed, alone bool
}

type play struct {
	began  time.Time
	scenes []scene
}

func (p play) second() int { return int(time.Since(p.began).Seconds()) }

func (p play) now() (now scene) {
	for _, s := range p.scenes {
		if s.from <= p.second() {
			now = s
		}
	}
	return now
}

func (p play) readSet(context.Context) (Set, error) {
	return Set{p.now().first, p.now().pods}, p.now().err
}

func (p play) TakeWithLinks() survey.Result {
	return survey.Result{Members: map[ring.NodeID]survey.Member{{1}: {Report: survey.Report{Ending: p.now().alone}}}}
}

func (p play) ClaimStop(survey.Result) survey.Verdict {
	return survey.Verdict{Yes: !p.now().needed && !p.now().alone}
}

func TestEnd(t *testing.T) {
	const leaveTakes, limit = 100, 600
	for name, c := range map[string]struct {
		ordinal         int
		scenes          []scene
		blind, mustStay bool

		ends        int
		left, fails bool
	}{
		"a restart":               {ordinal: 4, scenes: []scene{{pods: 5}}},
		"ordinals from 5":         {ordinal: 6, scenes: []scene{{first: 5, pods: 3}}},
		"needed for a while":      {scenes: []scene{{pods: 3, needed: true}, {from: 50, pods: 3}}, ends: 50},
		"needed for too long":     {scenes: []scene{{pods: 3, needed: true}}, ends: limit, fails: true},
		"scaled to zero":          {ordinal: 4, scenes: []scene{{needed: true}}},
		"scaled to two":           {ordinal: 4, scenes: []scene{{pods: 2, needed: true}}},
		"uninstalled":             {ordinal: 4, scenes: []scene{{err: errNoSet, alone: true}}, ends: 10},
		"a deleted namespace":     {scenes: []scene{{pods: 3, alone: true}}, ends: 10},
		"a forced deletion":       {scenes: []scene{{err: errRevoked, needed: true}}, ends: 10},
		"a passing 401":           {scenes: []scene{{err: errRevoked, needed: true}, {from: 5, pods: 3, needed: true}, {from: 50}}, ends: 50},
		"a short cut":             {scenes: []scene{{pods: 3, alone: true}, {from: 5, pods: 3, needed: true}, {from: 50}}, ends: 50},
		"no Role":                 {scenes: []scene{{err: errNoSet, needed: true}, {from: 50, err: errNoSet}}, ends: 50},
		"no Role, then surplus":   {ordinal: 4, scenes: []scene{{err: errNoSet}, {from: 50, pods: 3}}, ends: 150, left: true},
		"silence, a founder":      {ordinal: 2, scenes: []scene{{err: errSilent}}},
		"silence from the start":  {ordinal: 3, scenes: []scene{{err: errSilent}}, blind: true},
		"silence for too long":    {ordinal: 3, scenes: []scene{{err: errSilent}}, ends: limit, fails: true},
		"silence, then surplus":   {ordinal: 3, scenes: []scene{{err: errSilent}, {from: 200, pods: 3}}, ends: 300, left: true},
		"surplus":                 {ordinal: 3, scenes: []scene{{pods: 3}}, ends: 100, left: true},
		"surplus, and cut off":    {ordinal: 3, scenes: []scene{{pods: 3}, {from: 5, err: errSilent, alone: true}}, ends: 100, left: true},
		"surplus, then wanted":    {ordinal: 3, scenes: []scene{{pods: 3}, {from: 5, pods: 4}}, ends: 100, left: true},
		"surplus, then zero":      {ordinal: 3, scenes: []scene{{pods: 3}, {from: 20}}, ends: 20},
		"surplus, then uninstall": {ordinal: 3, scenes: []scene{{pods: 3}, {from: 20, err: errNoSet, alone: true}}, ends: 30},
		"surplus too late":        {ordinal: 3, scenes: []scene{{pods: 4, needed: true}, {from: 550, pods: 3}}, ends: limit, fails: true},
		"a bucket needs the pod": {
			ordinal: 3, scenes: []scene{{pods: 3, needed: true}, {from: 50, pods: 3}}, mustStay: true, ends: 50, fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				world, left := play{time.Now(), c.scenes}, false
				p := &Pod{Ordinal: c.ordinal, N: 3, Limit: limit * time.Second, Members: world, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
				p.Leave = func(ctx context.Context) error {
					if c.mustStay {
						return errors.New("n=5")
					}
					select {
					case <-time.After(leaveTakes * time.Second):
						left = true
					case <-ctx.Done():
					}
					return ctx.Err()
				}
				if !c.blind {
					p.lastRead.Store(&Set{})
				}
				p.ReadSet = world.readSet
				err := p.End(t.Context())
				if ended := world.second(); ended < c.ends-2 || ended > c.ends+2 || left != c.left || (err != nil) != c.fails {
					t.Errorf("ended after %d s, left %v, error %v; want %d s, %v, %v", ended, left, err, c.ends, c.left, c.fails)
				}
			})
		})
	}
}

func TestWatch(t *testing.T) {
	for name, c := range map[string]struct {
		scenes   []scene
		down     []int
		warnings int
		advice   string
	}{
		"a late Role":          {scenes: []scene{{err: errNoSet}, {from: 3}}},
		"no Role":              {scenes: []scene{{err: errNoSet}}, warnings: 1},
		"a wanted pod is down": {scenes: []scene{{pods: 5}}, down: []int{4}},
		"a pause":              {scenes: []scene{{}}, down: []int{4}},
		"stranded":             {scenes: []scene{{pods: 5}, {from: 30, pods: 3}}, down: []int{4, 3}, warnings: 1, advice: "scale the set to 5"},
		"scaled up again":      {scenes: []scene{{pods: 3}, {from: 30, pods: 4}}, down: []int{3}, warnings: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			p := &Pod{ReadSet: play{time.Now(), c.scenes}.readSet, Down: func() []int { return c.down }}
			p.Log = slog.New(slog.NewTextHandler(&log, nil))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			p.Watch(ctx)
			got := p.Stranded()
			if strings.Count(log.String(), "WARN") != c.warnings || !strings.Contains(got, c.advice) || c.advice == "" && got != "" {
				t.Errorf("%s: advice %q, log %q", name, got, &log)
			}
		})
	}
}
