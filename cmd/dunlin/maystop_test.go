package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
)

func TestMayStopReadsWaitWithAndWithoutATime(t *testing.T) {
	const refused = -1
	for line, want := range map[string]time.Duration{
		"n1": 0, "n1 --wait": math.MaxInt64, "--wait n1": math.MaxInt64, "n1 --wait --ca x": math.MaxInt64,
		"n1 --wait 15m": 15 * time.Minute, "--wait 15m n1": 15 * time.Minute, "n1 --wait=15m": 15 * time.Minute, "n1 --wait 0": 0,
		"n1 --wait 15": refused, "n1 --wait=soon": refused, "n1 --wait=-1s": refused, "n1 --wait=": refused, "--wait": refused,
	} {
		var c cli
		parser, err := newParser(t.Context(), &c, &streams{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = parser.Parse(strings.Fields("may-stop " + line))
		if (err != nil) != (want == refused) || err == nil && (c.MayStop.Node != "n1" || time.Duration(c.MayStop.Wait) != want) {
			t.Errorf("%s: %+v, %v", line, c.MayStop, err)
		}
	}
}

func TestMayStopWaitsThroughARestart(t *testing.T) {
	for limit, wantYes := range map[time.Duration]bool{time.Minute: false, math.MaxInt64: true} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			c, began := mayStopCmd{Node: "n2", Wait: waitLimit(limit)}, time.Now()
			err := c.await(t.Context(), &streams{out: &out, err: &out}, func(context.Context) (client.StopVerdict, error) {
				if time.Since(began) < 5*time.Second {
					return client.StopVerdict{}, errors.New("refused")
				}
				return client.StopVerdict{MayStop: time.Since(began) >= time.Hour, Reason: "why"}, nil
			})
			if (err == nil) != wantYes || time.Since(began) != min(limit, time.Hour) || strings.Count(out.String(), "waiting") != 2 {
				t.Errorf("%v after %s:\n%s", err, time.Since(began), &out)
			}
		})
	}
}

func expectMayStop(t *testing.T, node http.HandlerFunc, args, want string) {
	t.Helper()
	server := httptest.NewServer(node)
	defer server.Close()
	var out strings.Builder
	code := run(t.Context(), strings.Fields("may-stop --url "+server.URL+" "+args), &streams{out: &out, err: &out})
	if got := fmt.Sprint(code, " ", &out); !strings.HasPrefix(got, want) {
		t.Errorf("%s: %s, want %s", args, got, want)
	}
}

func TestMayStopPrintsTheAnswer(t *testing.T) {
	node := func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimPrefix(r.URL.Path, "/cluster/may-stop/") {
		case "n1":
			fmt.Fprint(w, `{"may_stop":true,"reason":"fine","costs":["some"]}`)
		case "n2":
			web.NewProblem(http.StatusConflict, "may-not-stop", "n3 is down").Write(w)
		case "proxy":
			fmt.Fprint(w, "<h1>Log in</h1>")
		default:
			web.BadParameter("node", "no such node").Write(w)
		}
	}
	expectMayStop(t, node, "n1", "0 n1 may stop: fine\nCOST: some\n")
	expectMayStop(t, node, "n2", "1 dunlin: do not stop n2: n3 is down\n")
	expectMayStop(t, node, "proxy", "1 dunlin: do not stop")
	expectMayStop(t, node, "typo --wait", "1 dunlin: 400")
	expectMayStop(t, node, "n1 --wait --ca /absent", "1 dunlin: ")
}

func TestMayStopAsksANodeWithoutTheRoute(t *testing.T) {
	const ready, down, yes, no = `"ready":true`, `"ready":false`, "0 n2 may stop", "1 dunlin: do not stop n2"
	for _, c := range []struct{ args, n2, n3, cause, want string }{
		{"n2", ready, ready, "", yes},
		{"n2", ready, ready, `{"reason":"few_members"}`, yes},
		{"n2", down, ready, `{"reason":"silent"}`, yes},
		{"n2", ready, ready, `{"reason":"disk_full","nodes":["n2"]}`, yes},
		{"n2", ready, ready, `{"reason":"disk_full","nodes":["n3"]}`, no},
		{"n2", ready, ready, `{"reason":"uncompared"}`, no},
		{"n2", ready, down + `,"state":"joining"`, "", no},
		{"n2", ready, ready + `,"transfers":{"changing":true}`, "", no},
		{"n2", down, down, "", no},
		{"n2", `"ready":null`, ready, "", no},
		{"n22 --wait", ready, ready, "", "1 dunlin: no node is called n22"},
	} {
		expectMayStop(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/cluster/overview" {
				http.NotFound(w, r)
				return
			}
			fmt.Fprintf(w, `{"node":"n1","id":"1","replication":{"causes":[%s]},
				"members":[{"name":"n1","id":"1","ready":true},{"name":"n2",%s},{"name":"n3",%s}]}`, c.cause, c.n2, c.n3)
		}, c.args, c.want)
	}
}
