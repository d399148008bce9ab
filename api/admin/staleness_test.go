package admin_test

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/ring"
)

func (w *world) staleness(query string) (doc client.Staleness) {
	w.t.Helper()
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/staleness"+query, "").Body.Bytes(), &doc); err != nil {
		w.t.Fatal(err)
	}
	return doc
}

func choiceOf(doc client.Staleness, r, w int) *client.StalenessChoice {
	i := slices.IndexFunc(doc.Choices, func(c client.StalenessChoice) bool { return c.R == r && c.W == w })
	if i < 0 {
		return nil
	}
	return &doc.Choices[i]
}

func TestStaleness(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Healing.NoHints = true
	w.Measured = staleness.Report{Writes: apitest.SampledWrites(apitest.Self, apitest.Other, 200)}
	asked := ""
	w.Peers.Answer = func(_ context.Context, endpoint string, _ []byte) ([]byte, error) {
		asked = endpoint
		return web.EncodeJSON(admin.Measured{Behind: []ring.NodeID{apitest.Other}}), nil
	}
	doc := w.staleness("?t=0,1.5,30")
	if doc.N != 3 || doc.Estimated || doc.Reader != "any" || doc.Writes != 200 || len(doc.Choices) != 9 || asked != admin.EndpointStaleness {
		t.Errorf("%+v", doc)
	}
	// Two members are alive. Half of the readers come to the late one.
	if c := choiceOf(doc, 1, 1); c == nil || c.Always || !slices.Equal(c.Stale, []float64{0.5, 0.05, 0}) || c.Fresh["99"] != 29 {
		t.Errorf("%+v", c)
	}
	if c := choiceOf(doc, 2, 2); c == nil || !c.Always || c.Stale != nil {
		t.Errorf("%+v", c)
	}
	if doc.WriteMS[2].Most != 30 || doc.WriteMS[1].Most != 1 {
		t.Errorf("%+v", doc.WriteMS)
	}
	if !slices.Equal(doc.Behind, []string{"n2"}) || len(doc.Unheard) != 0 {
		t.Errorf("behind %v, unheard %v", doc.Behind, doc.Unheard)
	}
	if c := choiceOf(w.staleness("?reader=node"), 1, 1); c.Stale[0] != 0 {
		t.Errorf("who reads where they wrote: %+v", c)
	}
	if doc := w.staleness("?n=2"); !doc.Estimated || doc.N != 2 || choiceOf(doc, 1, 1) == nil || len(doc.Choices) != 4 {
		t.Errorf("%+v", doc)
	}
	for _, bad := range []string{"?n=0", "?n=4", "?t=x", "?t=-1", "?t=NaN", "?t=", "?reader=me", "?r=1"} {
		w.want(400, "GET", "/cluster/staleness"+bad, "")
	}
}

// A few samples are no basis. What always holds needs none.
func TestStalenessOfFewWrites(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Peers.Deaf[apitest.Other] = true
	w.Measured = staleness.Report{Writes: apitest.SampledWrites(apitest.Self, apitest.Other, admin.LeastWrites-1)}
	doc := w.staleness("")
	if len(doc.Choices) != 6 || !doc.Choices[0].Always || doc.WriteMS != nil || !slices.Equal(doc.Unheard, []string{"n2"}) {
		t.Errorf("%+v", doc)
	}
}

func TestStalenessIsScored(t *testing.T) {
	w := newWorld(t, api.Options{})
	w.Peers.Deaf[apitest.Other] = true
	w.Measured = staleness.Report{Writes: apitest.SampledWrites(apitest.Self, apitest.Self, 200), Checks: []staleness.Check{
		{R: 1, W: 1, Outcome: staleness.Fresh, Since: time.Hour, Took: []time.Duration{time.Millisecond}},
		{R: 1, W: 1, Outcome: staleness.Stale, Since: 5 * time.Millisecond},
		{R: 2, W: 2, Outcome: staleness.Fresh, Since: time.Millisecond},
		{R: 1, Outcome: staleness.Fresh},
		{R: 1, Outcome: staleness.Undecided},
	}}
	doc := w.staleness("")
	if got, want := doc.Checked, (client.StalenessCheck{Reads: 3, Stale: 1, Expected: 0.1, Undecided: 1, Error: 0.27, Never: 0.3333}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if doc.ReadMS[0].Half != 1 {
		t.Errorf("%+v", doc.ReadMS)
	}
}
