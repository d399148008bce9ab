package admin_test

import (
	"context"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/apitest"
)

func TestHealingRoutes(t *testing.T) {
	w := newWorld(t, api.Options{})
	for path, want := range map[string]string{
		"/cluster/handoff": `"hints":3,"bytes":300`,
		"/cluster/digest":  `{"5":"ab000000000000000000000000000000"}`,
		"/cluster/repair":  `"waiting_for":["n2"]`,
	} {
		if got := w.want(200, "GET", path, "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", path, got)
		}
	}
	rec := w.want(202, "POST", "/cluster/repair", "")
	if rec.Header().Get("Location") != "/cluster/repair" || !strings.Contains(rec.Body.String(), "running") {
		t.Errorf("%v %s", rec.Header(), rec.Body)
	}
	if got := w.want(409, "POST", "/cluster/repair?partition=3", "").Body.String(); !strings.Contains(got, "another repair") {
		t.Error(got)
	}
	for _, bad := range []string{"partition=-1", "partition=x", "partition=99999999", "all=1"} {
		w.want(400, "POST", "/cluster/repair?"+bad, "")
	}
	w.want(405, "POST", "/cluster/digest", "")
}

// A node passes on what an operator asks of another one, whose address may not be reached from outside.
func TestRepairOfAnotherNode(t *testing.T) {
	w, other := newWorld(t, api.Options{}), newWorld(t, api.Options{})
	w.Peers.Answer = func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
		return other.handler.Handlers()[endpoint](ctx, apitest.Self, body)
	}
	if got := w.want(202, "POST", "/cluster/repair?node=n2", "").Body.String(); !strings.Contains(got, "/cluster/repair?node=n2") {
		t.Error(got)
	}
	if got := w.want(200, "GET", "/cluster/repair?node=n2", "").Body.String(); !strings.Contains(got, `"total":8`) {
		t.Error(got)
	}
	if got := w.want(409, "POST", "/cluster/repair?node=n2&partition=3", "").Body.String(); !strings.Contains(got, "another repair") {
		t.Error(got)
	}
	other.Cluster.NotReady = apitest.ErrBroken
	w.want(409, "POST", "/cluster/repair?node=n2", "")
	w.Peers.Deaf[apitest.Other] = true
	w.want(502, "POST", "/cluster/repair?node=n2", "")
	w.want(202, "POST", "/cluster/repair?node=n1", "")
	w.want(400, "POST", "/cluster/repair?node=nobody", "")
}
