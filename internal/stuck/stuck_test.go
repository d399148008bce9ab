package stuck

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

type members []client.Member

func (m members) Members(context.Context) ([]client.Member, error) { return m, nil }

// follow calls check once a second, and returns its first error with the second at which it came.
func follow(t *testing.T, check func(second int) error) (got string) {
	synctest.Test(t, func(*testing.T) {
		for second := range 60 {
			if err := check(second); err != nil {
				got = fmt.Sprintf("%d: %v", second, err)
				return
			}
			time.Sleep(time.Second)
		}
	})
	return got
}

func TestAChangeIsStuckOnlyBehindADeadMember(t *testing.T) {
	cluster := members{{Name: "n1"}, {Name: "n2", Alive: true}, {Name: "n3"}, {Name: "n4"}, {Name: "n4", Alive: true}}
	for awaited, want := range map[string]string{
		"n1 (does not answer: start it, or see dunlin remove), n2": "5: it waits for n1, which is down",
		"n1, n3": "5: it waits for n1, n3, which are down",
		"n2":     "",
		"n4":     "", // it replaces a dead node
	} {
		var d Detector
		report := client.Transfers{WaitingFor: []string{"to read by the new epoch: " + awaited}}
		if got := follow(t, func(int) error { return d.Change(t.Context(), cluster, report) }); got != want {
			t.Errorf("waiting for %s: %q, want %q", awaited, got, want)
		}
	}
}

func TestAShortAbsenceEndsNoWait(t *testing.T) {
	var d Detector
	report := client.Transfers{WaitingFor: []string{"to read by the new epoch: n1"}}
	if got := follow(t, func(second int) error {
		return d.Change(t.Context(), members{{Name: "n1", Alive: second%5 == 4}}, report)
	}); got != "" {
		t.Error(got)
	}
}

func TestARepairIsStuckWhenItHasNothingElseToDo(t *testing.T) {
	var d Detector
	got := follow(t, func(second int) error {
		return d.Repair(t.Context(), members{{Name: "n1"}}, client.Repair{State: "running", KeysCompared: int64(min(second, 20)), WaitingFor: []string{"n1"}})
	})
	if want := "25: it waits for n1, which is down"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
