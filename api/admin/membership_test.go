package admin_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
)

func TestMembershipRoutes(t *testing.T) {
	w := newWorld(t, api.Options{})
	var plan struct {
		Epoch  int
		AtRisk []int `json:"partitions_at_risk"`
		Nodes  []struct{ Name string }
	}
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/plan?action=leave&node=other", "").Body.Bytes(), &plan); err != nil {
		t.Fatal(err)
	}
	if plan.Epoch != 2 || len(plan.AtRisk) != 1 || len(plan.Nodes) != 1 {
		t.Errorf("%+v", plan)
	}
	for path, status := range map[string]int{
		"/cluster/plan":                                    400,
		"/cluster/plan?action=explode&node=x":              400,
		"/cluster/plan?action=leave":                       400,
		"/cluster/plan?action=update&node=other":           400,
		"/cluster/plan?action=join&node=new&weight=0":      400,
		"/cluster/plan?action=join&node=new&weight=2":      200,
		"/cluster/plan?action=cancel":                      200,
		"/cluster/plan?action=leave&node=nobody":           409,
		"/cluster/plan?action=leave&node=other&sloppy=yes": 400,
		"/cluster/plan?action=bucket&bucket=b&n=5":         200,
		"/cluster/plan?action=bucket&bucket=toomany&n=5":   409,
		"/cluster/plan?action=bucket&n=5":                  400,
		"/cluster/plan?action=bucket&bucket=a%2Fb&n=5":     400,
		"/cluster/plan?action=bucket&bucket=b&n=16":        400,
		"/cluster/plan?action=bucket&bucket=b&n=0":         400,
		"/cluster/plan?action=bucket&bucket=b&weight=2":    400,
		"/cluster/plan?action=bucket&bucket=b&node=other":  400,
		"/cluster/plan?action=leave&node=other&n=5":        400,
		"/cluster/plan?action=replace&node=other&with=new": 200,
		"/cluster/plan?action=remove&node=other&with=new":  400,
		"/cluster/transfers?x=1":                           400,
	} {
		w.want(status, "GET", path, "")
	}
	for query, want := range map[string]admin.MemberChange{
		"action=bucket&bucket=b&n=5":      {Action: "bucket", Bucket: "b", N: 5},
		"action=bucket&bucket=b":          {Action: "bucket", Bucket: "b"},
		"action=join&node=new&weight=2":   {Action: "join", Node: "new", Weight: 2},
		"action=remove&node=x&force=true": {Action: "remove", Node: "x", Force: true},
	} {
		if w.want(200, "GET", "/cluster/plan?"+query, ""); w.Membership.Planned != want {
			t.Errorf("%s plans %+v", query, w.Membership.Planned)
		}
	}
	for path, status := range map[string]int{
		"/cluster/remove/other":            202,
		"/cluster/replace/other":           202,
		"/cluster/leave/other":             202,
		"/cluster/cancel":                  202,
		"/cluster/update/other?weight=3":   202,
		"/cluster/update/other?zone=z":     202,
		"/cluster/update/other":            400,
		"/cluster/update/other?weight=x":   400,
		"/cluster/remove/other?weight=3":   400,
		"/cluster/remove/other?timeout=0s": 400,
		"/cluster/remove/nobody":           409,
		"/cluster/remove/bad":              400,
		"/cluster/remove/lost":             503,
	} {
		body := w.want(status, "POST", path, "").Body.String()
		if unsure := strings.Contains(body, "indeterminate"); unsure != (status == 503) {
			t.Errorf("%s: %s", path, body)
		}
	}
	w.want(405, "GET", "/cluster/leave", "")
	w.Membership.Applied = nil
	w.want(202, "POST", "/cluster/leave", "")
	if got := w.Membership.Applied; len(got) != 1 || got[0].Node != apitest.Self.String() {
		t.Errorf("leave without a name is of %+v", got)
	}
	if body := w.want(200, "GET", "/cluster/transfers", "").Body.String(); !strings.Contains(body, `"changing":true`) && !strings.Contains(body, `"changing": true`) {
		t.Error(body)
	}
}

// A removal is forced only by who says how many partitions its plan puts at risk.
func TestForcedRemoval(t *testing.T) {
	w := newWorld(t, api.Options{})
	var plan struct {
		AtRisk []int `json:"partitions_at_risk"`
		Lost   []int `json:"partitions_lost"`
	}
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/plan?action=remove&node=n2,n3&force=true", "").Body.Bytes(), &plan); err != nil || len(plan.AtRisk) != 1 || plan.Lost == nil {
		t.Errorf("%+v, %v", plan, err)
	}
	w.want(400, "GET", "/cluster/plan?action=leave&node=n2&force=true", "")
	for path, status := range map[string]int{
		"/cluster/remove/n2%2Cn3?force=true": 409, "/cluster/remove/n2,n3?force=true&at_risk=0": 409, "/cluster/remove/n2,n3?force=true&at_risk=2": 409,
		"/cluster/remove/n2,n3?force=maybe&at_risk=1": 400, "/cluster/remove/n2,n3?force=true&at_risk=-1": 400, "/cluster/leave/n2?force=true": 400,
		"/cluster/remove/nobody?force=true&at_risk=1": 409,
	} {
		if p := apitest.ProblemOf(t, w.want(status, "POST", path, "")); status == 409 && !strings.Contains(path, "nobody") && (p.Parameter != "at_risk" || !strings.Contains(p.Detail, "at_risk=1")) {
			t.Errorf("%s: %+v", path, p)
		}
	}
	if len(w.Membership.Applied) > 0 {
		t.Fatalf("%+v", w.Membership.Applied)
	}
	w.want(202, "POST", "/cluster/remove/n2%2Cn3?force=true&at_risk=1", "")
	w.want(202, "POST", "/cluster/remove/n2", "")
	want := []admin.MemberChange{{Action: "remove", Node: "n2,n3", Force: true}, {Action: "remove", Node: "n2"}}
	if !slices.Equal(w.Membership.Applied, want) {
		t.Errorf("%+v", w.Membership.Applied)
	}
}
