package api

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/strong"
	"github.com/dunlindb/dunlin/ring"
)

// Until the base names the bucket, some nodes may still take plain writes, and others may serve registers already.
func TestABucketThatIsBecomingStrongServesNothing(t *testing.T) {
	w := newWorld(t, Options{})
	next, err := w.Cluster.Current.Layout().Next(ring.Change{Strong: []string{"b"}})
	if err != nil {
		t.Fatal(err)
	}
	if w.Cluster.Next, err = ring.New(next, next.N); err != nil {
		t.Fatal(err)
	}
	for _, request := range []string{"GET /kv/b/k", "PUT /kv/b/k", "DELETE /kv/b/k?consistency=strong", "GET /kv/b"} {
		method, target, _ := strings.Cut(request, " ")
		if p := problemOf(t, w.do(method, target, "")); p.Status != 503 || !p.Retryable || p.Outcome == coordinator.Indeterminate {
			t.Errorf("%s: %+v", request, p)
		}
	}
	w.want(202, "PUT", "/buckets/b?timeout=1ms", `{"consistency":"strong"}`)
	if len(w.Membership.Applied) != 0 {
		t.Errorf("the change is made again: %+v", w.Membership.Applied)
	}
	w.want(204, "PUT", "/kv/other/k", "x")
}

func TestFailuresOfStrongWritesSayWhatIsKnown(t *testing.T) {
	a := newWorld(t, Options{}).handler.api
	for _, c := range []struct {
		err     strong.Error
		status  int
		outcome coordinator.Outcome
	}{
		{strong.Error{Cause: strong.Unavailable}, 503, coordinator.None},
		{strong.Error{Cause: strong.Unavailable, Indeterminate: true}, 503, coordinator.Indeterminate},
		{strong.Error{Cause: strong.Timeout, Indeterminate: true}, 504, coordinator.Indeterminate},
		{strong.Error{Cause: strong.Full}, 507, coordinator.None},
		{strong.Error{Cause: strong.Forgotten}, 503, coordinator.Indeterminate},
	} {
		if p := a.writeFailure(&c.err); p.Status != c.status || p.Outcome != c.outcome || c.err.Indeterminate && !strings.Contains(p.Detail, "since") {
			t.Errorf("%+v: %+v", c.err, p)
		}
	}
}
