package api

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/vclock"
)

// fakeExplainer tells of two replicas that differ.
type fakeExplainer struct{}

func (fakeExplainer) Explain(_ context.Context, bucket, key string) ([]coordinator.Explanation, error) {
	d := vclock.Dot{Actor: vclock.Actor{Node: apitest.Self, Birth: vclock.Birth{Millis: 1}}, Counter: 2}
	o := vclock.Object{Context: vclock.VersionVector{d}, Siblings: []vclock.Sibling{{Dot: d, ContentType: "text/plain"}}}
	return []coordinator.Explanation{
		{Node: apitest.Self, Role: "primary", Alive: true, Epoch: 1, Copy: coordinator.Holding{
			Found: true, Digest: o.Digest(bucket, key), Object: o, Sizes: []int{42},
		}},
		{Node: apitest.Other, Role: "primary", Err: "unreachable"},
		{Node: apitest.Third, Role: "primary", Alive: true, Epoch: 1},
	}, nil
}

func TestExplainShowsEveryReplica(t *testing.T) {
	w := newWorld(t, Options{})
	var doc struct {
		Agree    bool
		Replicas []struct {
			Role, Error string
			Copy        *struct {
				Found, Deleted bool
				Size           int
				Digest         string
				Context        string
				Siblings       []struct{ Dot string }
			}
		}
	}
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/explain/b/k", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	c := doc.Replicas[0].Copy
	if doc.Agree || len(doc.Replicas) != 3 || c == nil || c.Size != 42 || c.Deleted || len(c.Digest) != 32 || len(c.Siblings) != 1 {
		t.Fatalf("%+v", doc)
	}
	if doc.Replicas[1].Error != "unreachable" || doc.Replicas[2].Copy.Found {
		t.Fatalf("%+v", doc.Replicas)
	}
	// The context is one that a write takes.
	w.want(204, "PUT", "/kv/b/k", "v", "Dunlin-Context", c.Context)
	w.want(400, "GET", "/cluster/explain/b/k?r=1", "")
}
