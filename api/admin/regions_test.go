package admin_test

import (
	"context"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

func (w *world) wantText(status int, method, target, body, text string) {
	w.t.Helper()
	if got := w.want(status, method, target, body).Body.String(); !strings.Contains(got, text) {
		w.t.Errorf("%s %s %s: no %s in %s", method, target, body, text, got)
	}
}

func TestPropertiesInRegions(t *testing.T) {
	tier.Heavy(t)
	w := newWorld(t, api.Options{})
	w.wantText(200, "GET", "/buckets/b", "", `"r":"quorum","w":"quorum"`)
	w.Cluster.Current = apitest.InRegions(t, 3, 3, 3)
	w.wantText(200, "GET", "/buckets/b", "", `"n":3,"r":"local","w":"local"`)
	w.wantText(200, "PUT", "/buckets/b", `{"w":"each","r":9}`, `"r":"9","w":"each"`)
	w.wantText(400, "PUT", "/buckets/b", `{"w":10}`, "N=9")
	w.wantText(400, "PUT", "/buckets/b", `{"r":"each"}`, "only for writes")
	w.wantText(400, "PUT", "/buckets/b", `{"n":2}`, "less than r=9")
	w.wantText(400, "PUT", "/buckets/b", `{"consistency":"strong"}`, "cannot have w=each")
	w = newWorld(t, api.Options{})
	w.wantText(202, "PUT", "/buckets/s", `{"consistency":"strong","r":"local","w":"local"}`, `"r":"local","w":"local"`)
}

func TestBucketsAreListedInTheOwnRegion(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Cluster.Current = apitest.InRegions(t, 1, 2)
	if got := w.want(200, "GET", "/buckets", "").Body.String(); strings.Contains(got, "theirs") || strings.Contains(got, "missing") {
		t.Errorf("another region was asked, or is missed: %s", got)
	}
	w.Cluster.Current = apitest.InRegions(t, 2, 3)
	w.Peers.Deaf[apitest.Other] = true
	w.wantText(200, "GET", "/buckets", "", `"missing":["n2"]`)
}

func TestOverviewShowsTheHighestLagOfTheNearMembers(t *testing.T) {
	w := newWorld(t, api.Options{})
	if got := w.want(200, "GET", "/cluster/overview", "").Body.String(); strings.Contains(got, "region") {
		t.Errorf("without regions: %s", got)
	}
	w.Cluster.Current = apitest.InRegions(t, 3, 2) // n3 is down
	w.Healing.Lags = []admin.RegionLag{{Region: "r2", Seconds: new(7.0), Peer: "n4"}}
	for others, want := range map[string]string{
		`{"region_lags":[{"region":"r2","seconds":3,"peer":"n5"}]}`:    `,"lag_seconds":7,"lag_peer":"n4"}`,
		`{"region_lags":[{"region":"r2","seconds":30,"peer":"n5"}]}`:   `,"lag_seconds":30,"lag_peer":"n5"}`,
		`{"region_lags":[{"region":"r2","seconds":null,"peer":"n5"}]}`: `,"lag_peer":"n5"}`,
		`no report`: `}`,
	} {
		w.Peers.Answer = func(context.Context, string, []byte) ([]byte, error) { return []byte(others), nil }
		w.wantText(200, "GET", "/cluster/overview", "",
			`"region":"r1","regions":[{"name":"r1","copies":3,"members":3,"alive":2},{"name":"r2","copies":2,"members":2,"alive":2`+want)
	}
}
