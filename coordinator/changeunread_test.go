package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/vclock"
)

// A change cannot keep an expiry that it has not seen.
func TestKeepTTLNeedsAPrimary(t *testing.T) {
	keep, add := increment(1), increment(1)
	keep.Write.KeepExpiry, keep.Sloppy, add.Sloppy = true, true, true
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		own, other := w.primaries("k")
		for _, n := range own {
			w.setDown(n, true)
		}
		for range 2 { // without hints, and with them
			_, err := w.change(other, keep)
			if q, ok := errors.AsType[*peer.QuorumError](err); !ok || q.Cause != peer.CauseUnavailable || q.Outcome != peer.None {
				t.Errorf("got %v, want a refusal", err)
			}
			if _, err := w.change(other, add); err != nil {
				t.Errorf("a plain increment is refused: %v", err)
			}
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		own, other := w.primaries("k")
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		if res, err := w.change(other, keep); err != nil || !res.Degraded {
			t.Errorf("a new key, with one primary: degraded %v, %v", res.Degraded, err)
		}
	})
}

// Two primaries of three are down. The third has missed the element b.
func TestALonePrimaryRemovesWhatItHolds(t *testing.T) {
	remove := func(elements ...string) crdt.Change { return changeOf(crdt.ChangeSet(nil, elements)).Write.Change }
	put := changeOf(crdt.ParseValue(crdt.Set, []byte(`["c"]`))).Write.Change
	for name, test := range map[string]struct {
		change crdt.Change
		vary   func(*ChangeRequest)
		want   string // empty: a refusal
	}{
		"a held element":   {remove("a"), nil, `[]`},
		"a PUT":            {put, nil, `["c"]`},
		"a new key":        {put, func(r *ChangeRequest) { r.Key = "new" }, `["c"]`},
		"a missed element": {remove("b"), nil, ""},
		"one of two":       {remove("a", "b"), nil, ""},
		"a missed key":     {remove("a"), func(r *ChangeRequest) { r.Key = "new" }, ""},
		"a DELETE":         {crdt.Delete(crdt.Set), nil, ""},
		"r=all":            {remove("a"), func(r *ChangeRequest) { r.R = quorum.All }, ""},
		"sloppy=false":     {remove("a"), func(r *ChangeRequest) { r.Sloppy = false }, ""},
		"a session":        {remove("a"), func(r *ChangeRequest) { r.InSession = true }, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			own, _ := w.primaries("k")
			w.changed(own[0], changeOf(crdt.ChangeSet([]string{"a"}, nil)), `["a"]`)
			w.setDown(own[0], true)
			w.changed(own[1], changeOf(crdt.ChangeSet([]string{"b"}, nil)), `["a","b"]`)
			w.setDown(own[0], false)
			w.setDown(own[1], true)
			w.setDown(own[2], true)
			req := changeOf(test.change, nil)
			req.W, req.DW, req.Sloppy, req.Write.ID = 1, 1, true, vclock.WriteID{Key: [16]byte{7}, Client: true}
			if test.vary != nil {
				test.vary(&req)
			}
			for range 2 { // a retry gets the same answer
				res, err := w.change(own[0], req)
				q, refused := errors.AsType[*peer.QuorumError](err)
				if got := typedValue(res.Object); got != test.want || res.Degraded == refused || refused && q.Outcome != peer.None {
					t.Errorf("%s: got %q, degraded %t, %v; want %q", name, got, res.Degraded, err, test.want)
				}
			}
		})
	}
}
