package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func TestReplaceWaitsForTheNamedNode(t *testing.T) {
	for joins, want := range map[string]string{"n4": "waiting for n4 to join\ndone", "n3": "but n4 has not joined"} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			node := restingCluster(func() []client.Member {
				if time.Since(began) < joinPatience/2 {
					return []client.Member{{ID: "4", Name: "n4", State: "waiting"}}
				}
				return []client.Member{{ID: "4", Name: joins, State: "member"}}
			})
			cluster, err := client.New([]string{"http://127.0.0.1:1"}, client.Options{HTTPClient: &http.Client{Transport: node}})
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			err = decidedChange{
				streams: &streams{out: &out, err: &out}, cluster: cluster, asked: client.Change{Action: "replace", Node: "n3", With: "n4"},
				before: []client.Member{{ID: "3", Name: "n3", State: "member"}},
			}.finish(t.Context(), 2)
			if said := fmt.Sprint(&out, err); !strings.Contains(said, want) {
				t.Errorf("%s joins: %q, want %q", joins, said, want)
			}
		})
	}
}

func TestReplaceWithAtAnOlderNode(t *testing.T) {
	older := nodeAnswering(t, 400, `{"status":400,"parameter":"with","detail":"unknown parameter \"with\""}`)
	c := replaceCmd{changeFlags: changeFlags{nodes: older}, Node: "n3", With: "n4"}
	if err := c.Run(t.Context(), &streams{}); err == nil || !strings.Contains(err.Error(), "n1 runs an older program") {
		t.Error(err)
	}
}

func TestStatusNamesTheReplacementOnce(t *testing.T) {
	const command = "dunlin replace n3 --with n4"
	for _, c := range []struct {
		state, region, reason string
		n3Alive               bool
		want                  int
	}{
		{state: "waiting", want: 1},
		{state: "joining", want: 1},
		{state: "waiting", reason: "see " + command, want: 1},
		{state: "joining", n3Alive: true},
		{state: "joining", region: "far"},
		{state: "member"},
	} {
		st := clusterStatus{Members: []client.MemberReport{
			{Member: client.Member{Name: "n3", State: "member", Alive: c.n3Alive}},
			{Member: client.Member{Name: "n4", State: c.state, Region: c.region, Alive: true}, Reason: c.reason},
		}}
		var out strings.Builder
		if err := st.table(&out); err != nil || strings.Count(out.String(), command) != c.want {
			t.Errorf("%+v: %v\n%s", c, err, &out)
		}
	}
}
