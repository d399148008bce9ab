package main

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

func TestStatusSaysWhatAChangeWaitsFor(t *testing.T) {
	const line = "\nchange to epoch 4: waiting for those to read by the new epoch: n2\n"
	for _, changing := range []bool{true, false} {
		st := clusterStatus{ownTransfers: &client.Transfers{Epoch: 4, Changing: changing, WaitingFor: []string{"to read by the new epoch: n2"}}}
		var out strings.Builder
		if err := st.table(&out); err != nil || strings.Contains(out.String(), line) != changing {
			t.Errorf("changing %v: %v\n%s", changing, err, &out)
		}
	}
}

func TestACauseIsReadFromItsField(t *testing.T) {
	for want, problems := range map[bool][]client.Problem{
		true:  {{Cause: client.CauseNotPrimary, Detail: "any words"}, {Detail: "partition 3: this node is no primary of it"}},
		false: {{Cause: client.CauseNoAnswer, Detail: "no primary"}, {Detail: "another repair is running"}},
	} {
		for _, p := range problems {
			if hasCause(&p, client.CauseNotPrimary) != want {
				t.Errorf("%+v: want %v", p, want)
			}
		}
	}
}
