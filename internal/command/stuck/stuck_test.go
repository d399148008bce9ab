package stuck

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// members is a cluster as n9 sees it. It has n9 and two further members that answer.
type members []client.Member

func (m members) Overview(context.Context) (client.Overview, error) {
	o := client.Overview{Node: "n9"}
	for _, x := range append(members{{Name: "n7", Alive: true}, {Name: "n8", Alive: true}, {Name: "n9", Alive: true}}, m...) {
		o.Members = append(o.Members, client.MemberReport{Member: x, Ready: new(x.Alive)})
	}
	return o, nil
}

type overview []client.MemberReport

func (o overview) Overview(context.Context) (client.Overview, error) {
	return client.Overview{Node: "n1", Members: o}, nil
}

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

func TestOnlyANodeWithAQuorumIsBelieved(t *testing.T) {
	answers := func(name string, sickness ...string) client.MemberReport {
		return client.MemberReport{Member: client.Member{Name: name, Alive: true}, Ready: new(true), Sickness: sickness}
	}
	dead := client.MemberReport{Member: client.Member{Name: "n3"}, Ready: new(false)}
	silent := client.MemberReport{Member: client.Member{Name: "n2", Alive: true}} // gossip has not noticed yet
	cutOff, whole := overview{answers("n1"), silent, dead}, overview{answers("n1"), answers("n2"), answers("n3")}
	for want, at := range map[string]func(second int) overview{
		"5: it waits for n3, which n1 does not reach; " + ErrNoQuorum.Error(): func(int) overview { return cutOff },
		"": func(second int) overview { // the client moves on to another node
			if second < 4 {
				return cutOff
			}
			return whole
		},
		"50: it waits for n3, whose disk is stalled or failing": func(second int) overview {
			sick := answers("n3", "disk_stalled")
			sick.Ready, sick.Transfers = new(false), &client.Transfers{Objects: int64(min(second, 20))}
			return overview{answers("n1"), answers("n2", "disk_stalled"), sick} // n2 is merely slow
		},
	} {
		var d Detector
		report := client.Transfers{WaitingFor: []string{"words: n7"}, WaitingForMembers: []string{"n2", "n3"}}
		if got := follow(t, func(second int) error { return d.Change(t.Context(), at(second), report) }); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
