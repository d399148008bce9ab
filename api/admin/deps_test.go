package admin_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
)

// A program that was written against release 0.4 sets neither Usage nor Top.
func TestUsageAndTopAreOptional(t *testing.T) {
	n := apitest.NewNode(t, time.Now)
	a := admin.New(admin.Deps{Self: apitest.Self, Buckets: n.Buckets, Epochs: n.Cluster.Epochs})

	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/buckets/carts", nil)
	r.SetPathValue("bucket", "carts")
	p := a.GetBucket(w, r, web.Query{{Name: "usage", Value: "true"}})
	if body := w.Body.String(); p != nil || !strings.Contains(body, "carts") || strings.Contains(body, "usage") {
		t.Errorf("GetBucket = %s, %v; want the properties without usage", body, p)
	}
	if body, err := a.Endpoints()[admin.EndpointTop](t.Context(), apitest.Other, nil); err != nil || !json.Valid(body) {
		t.Errorf("a peer's call for top = %s, %v; want a report", body, err)
	}
}
