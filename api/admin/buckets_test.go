package admin_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

func bucketDoc(t *testing.T, res *httptest.ResponseRecorder) (p admin.PropertiesJSON) {
	t.Helper()
	if err := json.Unmarshal(res.Body.Bytes(), &p); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestBucketProperties(t *testing.T) {
	w := newWorld(t, api.Options{W: "all"})
	p := bucketDoc(t, w.want(200, "GET", "/buckets/b", ""))
	if p.Bucket != "b" || p.N != 3 || p.R != "quorum" || p.W != "all" || p.Conflict != "siblings" || p.TTL != nil {
		t.Errorf("nothing set: %+v", p)
	}
	res := w.want(200, "PUT", "/buckets/b", `{"r":1,"w":"one","conflict":"lww","ttl":"24h","n":3}`)
	for _, res := range []*httptest.ResponseRecorder{res, w.want(200, "GET", "/buckets/b", "")} {
		if p := bucketDoc(t, res); p.R != "1" || p.W != "one" || p.Conflict != "lww" || p.TTL == nil || *p.TTL != "24h0m0s" {
			t.Errorf("set: %s", res.Body)
		}
	}
	// What GET shows can be sent back; what is not named stays; null is the default again.
	w.want(200, "PUT", "/buckets/b", w.want(200, "GET", "/buckets/b", "").Body.String())
	if p := bucketDoc(t, w.want(200, "PUT", "/buckets/b", `{"w":null,"ttl":null}`)); p.R != "1" || p.W != "all" || p.Conflict != "lww" || p.TTL != nil {
		t.Errorf("partly reset: %+v", p)
	}
	if got := w.Buckets.Get("b"); got.W != "" {
		t.Errorf("a property set to null is %q", got.W)
	}
}

// A list has the buckets of all live members, and names the others when it may lack some of theirs.
func TestBuckets(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.want(200, "PUT", "/buckets/b", `{"r":1}`)
	for _, x := range []struct {
		deaf           []ring.NodeID
		names, missing string
	}{
		{nil, "b held theirs", ""},
		{[]ring.NodeID{apitest.Third}, "b held theirs", ""},
		{[]ring.NodeID{apitest.Third, apitest.Other}, "b held", "n2 n3"},
	} {
		for _, id := range x.deaf {
			w.Peers.Deaf[id] = true
		}
		var list struct {
			Buckets []admin.PropertiesJSON
			Missing []string
		}
		if err := json.Unmarshal(w.want(200, "GET", "/buckets", "").Body.Bytes(), &list); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, b := range list.Buckets {
			names = append(names, b.Bucket)
		}
		slices.Sort(list.Missing)
		if got, missing := strings.Join(names, " "), strings.Join(list.Missing, " "); got != x.names || missing != x.missing {
			t.Errorf("without %d members: buckets %s, missing %q; want %s, %q", len(x.deaf), got, missing, x.names, x.missing)
		}
	}
}

func TestBucketPropertiesRefused(t *testing.T) {
	w := newWorld(t, api.Options{})
	for body, parameter := range map[string]string{
		`{"r":0}`: "r", `{"r":4}`: "r", `{"w":"many"}`: "w", `{"w":1.5}`: "w", `{"w":true}`: "w", `{"r":"-1"}`: "r",
		`{"conflict":"newest"}`: "conflict", `{"conflict":1}`: "conflict", `{"ttl":"soon"}`: "ttl", `{"ttl":5}`: "ttl", `{"ttl":"-1s"}`: "ttl", `{"ttl":"99999999h"}`: "ttl",
		`{"N":3}`: "N", `{"x":1}`: "x", `{"r":1,"r":2}`: "r", `{"bucket":"c"}`: "bucket", `{"n":"3"}`: "n",
		``: "", `[]`: "", `{"r":1}x`: "", `{"r":`: "", `null`: "", `5`: "", `{"r":1`: "",
	} {
		if p := apitest.ProblemOf(t, w.want(400, "PUT", "/buckets/b", body)); p.Parameter != parameter || p.Outcome != "none" {
			t.Errorf("%s: %+v", body, p)
		}
	}
	w.want(413, "PUT", "/buckets/b", `{"r":"`+strings.Repeat("x", admin.MaxProperties)+`"}`)
	w.want(415, "PUT", "/buckets/b", `{}`, "Content-Type", "text/xml")
	w.want(400, "PUT", "/buckets/b?w=1", `{}`)
	w.want(400, "GET", "/buckets/b?x=1", "")
	w.want(400, "GET", "/buckets/a%20b", "")
	w.want(400, "PUT", "/buckets/"+strings.Repeat("b", 129), `{}`)
	if len(w.Buckets.Names()) != 0 {
		t.Errorf("refused, and yet set: %v", w.Buckets.Names())
	}
	w.Store.Err = apitest.ErrBroken
	if p := apitest.ProblemOf(t, w.want(500, "PUT", "/buckets/b", `{"r":1}`)); p.Outcome != "indeterminate" {
		t.Errorf("%+v", p)
	}
	w.Store.Err = fmt.Errorf("store it: %w", replica.ErrFull)
	if p := apitest.ProblemOf(t, w.want(507, "PUT", "/buckets/b", `{"r":1}`)); p.Outcome != "indeterminate" || !strings.HasSuffix(p.Type, ":disk-full") {
		t.Errorf("full: %+v", p)
	}
	if p := admin.BucketFailure(nil, buckets.ErrTooMany); p.Status != 409 {
		t.Errorf("too many: %+v", p)
	}
}

func TestBucketMissesAMember(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Peers.Deaf[apitest.Third] = true
	res := w.want(202, "PUT", "/buckets/b", `{"r":1}`)
	if p := bucketDoc(t, res); len(p.Missing) != 1 || p.Missing[0] != "n3" || res.Header().Get(web.HeaderMissing) != "n3" {
		t.Errorf("202: %s", res.Body)
	}
}

// Another n is decided before anything else of the request, and only if r and w fit it.
func TestBucketN(t *testing.T) {
	w := newWorld(t, api.Options{})
	for body, parameter := range map[string]string{
		`{"n":0}`: "n", `{"n":16}`: "n", `{"n":-1}`: "n", `{"n":1.5}`: "n", `{"n":"2"}`: "n", `{"n":2,"w":3}`: "w", `{"n":5,"r":6}`: "r",
	} {
		if p := apitest.ProblemOf(t, w.want(400, "PUT", "/buckets/b", body)); p.Parameter != parameter || p.Outcome != "none" {
			t.Errorf("%s: %+v", body, p)
		}
	}
	w.want(200, "PUT", "/buckets/b", `{"w":3}`)
	if p := apitest.ProblemOf(t, w.want(400, "PUT", "/buckets/b", `{"n":2}`)); p.Parameter != "n" || !strings.Contains(p.Detail, "w=3") {
		t.Errorf("n below the bucket's w: %+v", p)
	}
	w.want(200, "PUT", "/buckets/b", `{"n":3}`)
	w.want(200, "PUT", "/buckets/b", `{"n":null}`)
	if len(w.Membership.Applied) > 0 {
		t.Fatalf("refused, or as it is, and yet decided: %+v", w.Membership.Applied)
	}
	for _, x := range []struct {
		body, cost string
		n          int
	}{{`{"n":2,"w":2}`, "2 replicas instead of 3", 2}, {`{"n":5}`, "", 5}} {
		res := w.want(202, "PUT", "/buckets/b", x.body)
		var j admin.PropertiesJSON
		if err := json.Unmarshal(res.Body.Bytes(), &j); err != nil || j.Epoch != 2 || !strings.Contains(j.Cost, x.cost) || (j.Cost == "") != (x.cost == "") || res.Header().Get("Location") != "/cluster/transfers" {
			t.Errorf("%s: %s", x.body, res.Body)
		}
		got := w.Membership.Applied[len(w.Membership.Applied)-1]
		if want := (admin.MemberChange{Action: "bucket", Bucket: "b", N: x.n}); got != want {
			t.Errorf("%s: %+v, want %+v", x.body, got, want)
		}
	}
	if w.Buckets.Get("b").W != "2" {
		t.Errorf("w is %q", w.Buckets.Get("b").W)
	}
	if p := apitest.ProblemOf(t, w.want(409, "PUT", "/buckets/toomany", `{"n":4,"w":4}`)); p.Parameter != "n" || w.Buckets.Get("toomany").W != "" {
		t.Errorf("not possible: %+v", p)
	}
}

// The node leaves the cluster while it changes a bucket. It answers, although it has no layout any more.
func TestABucketIsChangedWhileTheNodeLeaves(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Membership.Applying = func() { w.Cluster.Current = nil }
	w.want(202, "PUT", "/buckets/b", `{"n":2}`)
}
