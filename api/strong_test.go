package api

import (
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/peer"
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
		if p := problemOf(t, w.do(method, target, "")); p.Status != 503 || !p.Retryable || p.Outcome == peer.Indeterminate {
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
		cause   peer.Cause
		outcome peer.Outcome
		status  int
	}{
		{peer.CauseUnavailable, peer.None, 503},
		{peer.CauseUnavailable, peer.Indeterminate, 503},
		{peer.CauseTimeout, peer.Indeterminate, 504},
		{peer.CauseFull, peer.None, 507},
		{peer.CauseForgotten, peer.Indeterminate, 503},
	} {
		p := a.writeFailure(&peer.QuorumError{Strong: true, Cause: c.cause, Outcome: c.outcome})
		advisesRetry := c.outcome == peer.Indeterminate && c.cause != peer.CauseForgotten
		if p.Status != c.status || p.Outcome != c.outcome || strings.Contains(p.Detail, "since") != advisesRetry || p.Required != nil {
			t.Errorf("%+v: %+v", c, p)
		}
	}
}
