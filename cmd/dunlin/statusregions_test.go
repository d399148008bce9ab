package main

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

func TestStatusShowsRegions(t *testing.T) {
	st := clusterStatus{Region: "nyc", Regions: []client.Region{
		{Name: "nyc", Copies: 3, Members: 3, Alive: 3},
		{Name: "lima", Members: 1, Alive: 1},
		{Name: "london", Copies: 3, Members: 3, Alive: 3, LagSeconds: new(23.1), LagPeer: "l1"},
		{Name: "oslo", Copies: 2, Members: 2, Alive: 2},
		{Name: "tokyo", Copies: 3, Members: 3, LagSeconds: new(370.0), LagPeer: "t2"},
	}}
	var out strings.Builder
	if err := st.table(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`
REGION  COPIES  ALIVE  LAG
nyc     3       3/3    -
lima    0       1/1    -
london  3       3/3    24s
oslo    2       2/2    unknown
tokyo   3       0/3    6m10s
`, "have reached oslo\n", "lag: tokyo may lack writes of nyc that are more than 5 minutes old; t2 is furthest behind\n"} {
		if !strings.Contains(out.String(), want) || strings.Contains(out.String(), "l1") {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}
