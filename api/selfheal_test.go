package api

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func TestHealingPausesAndResumes(t *testing.T) {
	w := newWorld(t, Options{})
	for _, c := range []struct {
		method, target, state string
		pause                 time.Duration
	}{
		{"GET", "", client.HealOff, 0},
		{"POST", "/pause?for=2h", client.HealPaused, 2 * time.Hour},
		{"POST", "/pause", client.HealPaused, 0},
		{"POST", "/resume", client.HealOn, 0},
	} {
		got := decoded[client.HealStatus](t, w.want(200, c.method, "/cluster/healing"+c.target, "").Body.Bytes())
		all := decoded[client.Overview](t, w.want(200, "GET", "/cluster/overview", "").Body.Bytes())
		if got.State != c.state || *all.Healing != got || w.selfHealing.PausedFor != c.pause {
			t.Errorf("%s: %+v, in the overview %+v, paused for %s", c.target, got, all.Healing, w.selfHealing.PausedFor)
		}
	}
	for _, bad := range []string{"", "0", "-1h", "2"} {
		w.want(400, "POST", "/cluster/healing/pause?for="+bad, "")
	}
	w.selfHealing.Err = errors.New("n2 has not confirmed")
	for _, act := range []string{"pause", "resume"} {
		if p := problemOf(t, w.want(503, "POST", "/cluster/healing/"+act, "")); p.Detail != "n2 has not confirmed" {
			t.Errorf("%s: %+v", act, p)
		}
	}
}

func TestANodeWithoutAStatusOfHealing(t *testing.T) {
	w := newWorld(t, Options{})
	check := func() {
		w.want(503, "GET", "/cluster/healing", "")
		if body := w.want(200, "GET", "/cluster/overview", "").Body.String(); strings.Contains(body, `"healing"`) {
			t.Errorf("the overview is %s", body)
		}
	}
	w.selfHealing.Shown = nil
	check()
	a := w.handler.api
	a.deps.SelfHealing = nil
	a.admin = a.newAdmin()
	check()
	w.want(503, "POST", "/cluster/healing/pause", "")
}
