package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

func TestEventsOfAnIncident(t *testing.T) {
	tier.Heavy(t)
	cfgs := settings(t, 3)
	for i := range cfgs {
		cfgs[i].N, cfgs[i].Partitions = 2, 16 // one member is a fallback
	}
	nodes := []*Node{start(t, cfgs[0]), start(t, cfgs[1]), start(t, cfgs[2])}
	ready(t, nodes...)
	n1 := "http://" + nodes[0].Addr().String()
	must := func(method, path string) {
		t.Helper()
		poll.Eventually(t, time.Minute, method+" "+path, func() error {
			if status, body := do(t, method, n1+path, nil); status >= 300 {
				return fmt.Errorf("%d %s", status, body)
			}
			return nil
		})
	}
	await := func(node string, kind events.Kind, member, text string) {
		t.Helper()
		poll.Eventually(t, time.Minute, text, func() error {
			var doc struct{ Events []events.Event }
			_, body := do(t, "GET", n1+"/cluster/events?node="+node, nil)
			if json.Unmarshal(body, &doc) != nil || !slices.ContainsFunc(doc.Events, func(e events.Event) bool {
				return e.Kind == kind && e.Member == member && strings.HasPrefix(e.Text, text)
			}) {
				return fmt.Errorf("%s", body)
			}
			return nil
		})
	}
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	await("n1", events.Down, "n3", "n3 stopped answering")
	poll.Eventually(t, time.Minute, "n1 holds a hint", func() error {
		must("POST", "/kv/b")
		if len(nodes[0].store.HintTargets()) == 0 {
			return errors.New("none")
		}
		return nil
	})
	ready(t, start(t, cfgs[2]))
	await("n2", events.Up, "n3", "n3 answers again")
	await("n3", events.Started, "n3", "n3 started")
	await("n1", events.Hints, "n3", "n1 delivered its hints for n3")
	must("POST", "/cluster/repair?node=n2")
	await("n2", events.Repair, "n2", "n2 began a repair")
	await("n2", events.Repair, "n2", "n2 ended its repair")
	must("POST", "/cluster/backup")
	await("n1", events.Backup, "", "A complete backup")
	must("POST", "/cluster/update/n2?weight=2")
	await("n1", events.Change, "n2", "The change to epoch 2 began: n2 gets another weight or zone")
	await("n1", events.Change, "", "The change to epoch 2 is complete")
}

func TestWarningsBecomeEventsAtAnyLogLevel(t *testing.T) {
	var out bytes.Buffer
	list := events.New(nil)
	log := slog.New(warningEvents{slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError}), list, "n1"}).With("node", "n1")
	log.Info("calm")
	log.Warn("a probe failed", "op", "gossip")
	log.Warn("odd", "key", "private")
	log.Warn("odd", "key", "other")
	log.Error("bad", "peer_name", "n2")
	var got []string
	for _, e := range list.All() {
		got = append(got, fmt.Sprintf("%s %s %s %d", e.Kind, e.Member, e.Text, e.Count))
	}
	if !slices.Equal(got, []string{"warning n1 odd 2", "error n1 bad (peer n2) 1"}) || strings.Count(out.String(), "\n") != 1 {
		t.Errorf("events %q, and the log:\n%s", got, &out)
	}
}
