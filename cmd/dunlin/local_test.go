package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Any program may listen at a default port. A command that moved on to another cluster or region would write to the wrong place.
func TestFellowsAreOfOneClusterAndRegion(t *testing.T) {
	const ours = `{"members":[{"id":"1","name":"n1","region":"eu"},{"id":"2","name":"n2","region":"eu"},{"id":"3","name":"n3","region":"us"}]}`
	serve := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	node := func(name, members string) string {
		return serve(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Dunlin-Node", name)
			fmt.Fprint(w, members)
		})
	}
	first, fellow := node("n1", ours), node("n2", ours)
	others := []string{
		node("n3", ours),
		node("n2", `{"members":[{"id":"8","name":"n2","region":"eu"},{"id":"9","name":"n3","region":"us"}]}`),
		serve(func(_ http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				t.Error("a program that is no node has got the token")
			}
		}),
	}
	got := nodes{Token: "dnl_x"}.fellows(t.Context(), slices.Concat([]string{first}, others, []string{fellow}))
	if diff := cmp.Diff([]string{first, fellow}, got); diff != "" {
		t.Error(diff)
	}
}
