package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// restingCluster answers as a node at epoch 2 that has no change under way.
type restingCluster func() []client.Member

func (members restingCluster) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Dunlin-Node", "n1")
	err := json.NewEncoder(w).Encode(map[string]any{"epoch": 2, "members": members()})
	return w.Result(), err
}

func TestAChangeIsDoneOnlyWithItsResult(t *testing.T) {
	old := client.Member{ID: "3", Name: "n3", State: "member"}
	heir, waiting := client.Member{ID: "5", Name: "n3", State: "member"}, client.Member{ID: "5", Name: "n3", State: "waiting"}
	for _, c := range []struct {
		action, node string
		first, later client.Member
		fails        bool
		says         string
	}{
		{"replace", "n3", heir, heir, false, "done: epoch 2"},
		{"replace", "3", waiting, heir, false, "waiting for the new one to join\ndone"},
		{"replace", "n3", waiting, waiting, true, "has not joined"},
		{action: "leave", node: "n3", says: "done"},
		{action: "leave", node: "n3", first: old, fails: true, says: "n3 is still a member"},
		{action: "remove", node: "n3", first: client.Member{ID: "4", State: "member"}, says: "repeat dunlin leave n4"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			node := restingCluster(func() []client.Member {
				if time.Since(began) < joinPatience/2 {
					return []client.Member{c.first}
				}
				return []client.Member{c.later}
			})
			cluster, err := client.New([]string{"http://127.0.0.1:1"}, client.Options{HTTPClient: &http.Client{Transport: node}})
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			err = decidedChange{
				streams: &streams{out: &out, err: &out}, cluster: cluster, asked: client.Change{Action: c.action, Node: c.node},
				before: []client.Member{old, {ID: "4", Name: "n4", State: "leaving"}},
			}.finish(t.Context(), 2)
			if said := fmt.Sprint(&out, err); (err != nil) != c.fails || !strings.Contains(said, c.says) {
				t.Errorf("%s %s: %q, want %q", c.action, c.node, said, c.says)
			}
		})
	}
}

func TestAnUnfinishedReplacementNamesItsRegion(t *testing.T) {
	for other, warns := range map[string]bool{"europe": true, "asia": false} {
		var out strings.Builder
		decidedChange{
			streams: &streams{err: &out}, asked: client.Change{Action: "replace", Node: "n3"},
			plan:   client.Plan{Nodes: []client.PlanShare{{ID: "3", Before: 64}}},
			before: []client.Member{{ID: "3", Name: "n3", Region: "asia", State: "member"}, {Name: "n4", Region: other, State: "member"}},
		}.warnOfRegion()
		if strings.Contains(out.String(), "dunlin region add asia") != warns {
			t.Errorf("beside a member in %s: %q", other, &out)
		}
	}
}
