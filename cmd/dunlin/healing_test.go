package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// nodeAnswering starts a node n1 that gives each request the same answer. $REQUEST in the body stands for the request.
func nodeAnswering(t *testing.T, status int, body string) nodes {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Dunlin-Node", "n1")
		if status != http.StatusOK {
			w.Header().Set("Content-Type", "application/problem+json")
		}
		w.WriteHeader(status)
		fmt.Fprint(w, strings.ReplaceAll(body, "$REQUEST", r.Method+" "+r.RequestURI))
	}))
	t.Cleanup(server.Close)
	return nodes{URL: []string{server.URL}}
}

func TestHealingCommands(t *testing.T) {
	var out strings.Builder
	s, echo := &streams{out: &out}, nodeAnswering(t, 200, `{"text":"$REQUEST"}`)
	check := func(err error, want string) {
		t.Helper()
		if got := fmt.Sprintf("%s%v", &out, err); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		out.Reset()
	}
	check((&healingPauseCmd{echo, nil}).Run(t.Context(), s), "healing: POST /cluster/healing/pause\n<nil>")
	check((&healingPauseCmd{echo, new(2 * time.Hour)}).Run(t.Context(), s), "healing: POST /cluster/healing/pause?for=2h0m0s\n<nil>")
	check((&healingPauseCmd{echo, new(time.Duration)}).Run(t.Context(), s), "--for: 0s")
	check((&healingResumeCmd{echo}).Run(t.Context(), s), "healing: POST /cluster/healing/resume\n<nil>")
	check((&healingResumeCmd{nodeAnswering(t, 404, `{"status":404}`)}).Run(t.Context(), s), "n1 runs an older program")
}

func TestStatusShowsHealing(t *testing.T) {
	for healing, want := range map[string]string{
		`null`:                              "",
		`{"state":"off","text":"off"}`:      "",
		`{"state":"held","text":"no room"}`: "healing: no room\n",
		`{"state":"off","last":{"time":"2030-01-02T03:04:05Z","member":"n3","spare":"n4"}}`: "last healing: 2030-01-02T03:04:05Z, " +
			"n3 was given up, and its partitions went to n4\n",
	} {
		var out strings.Builder
		c := statusCmd{nodes: nodeAnswering(t, 200, `{"healing":`+healing+`}`), Timeout: patience}
		err := c.Run(t.Context(), &streams{out: &out})
		if err != nil || !strings.Contains(out.String(), want) || strings.Count(out.String(), "healing") != strings.Count(want, "healing") {
			t.Errorf("%s: %v\n%s", healing, err, &out)
		}
	}
}

func TestAWatchLogsTheCountdownOnceAMinute(t *testing.T) {
	var out strings.Builder
	w := &watcher{s: &streams{out: &out}, printed: map[string]told{}}
	for left := 120; left > 0; left-- {
		h := &client.HealStatus{State: client.HealCountdown, Text: fmt.Sprint(left), SecondsLeft: float64(left)}
		if left <= 10 {
			h.State = client.HealHeld
		}
		if err := w.lines(clusterStatus{Healing: h}); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Count(out.String(), "healing: ") != 3 || !strings.HasSuffix(out.String(), "healing: 10\n") {
		t.Errorf("want lines at 120, 60 and 10:\n%s", &out)
	}
}

func TestAWatchLogsAPauseOnce(t *testing.T) {
	pause := func(text string, until int64) *client.HealStatus {
		return &client.HealStatus{State: client.HealPaused, Text: text, PausedUntil: time.Unix(until, 0)}
	}
	if first := pause("9s", 9); !onlyTicked(first, pause("8s", 9)) || onlyTicked(first, pause("20s", 21)) {
		t.Error("want a line for a new end of the pause, and none for the passing time")
	}
}
