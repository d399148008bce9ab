package survey

import (
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func TestShortages(t *testing.T) {
	next := func(r *ring.Ring, c ring.Change) *ring.Ring {
		l, err := r.Layout().Next(c)
		if err == nil {
			r, err = ring.New(l, l.N)
		}
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	four := ringOf(t, 1, 4)
	self := four.Members()[0]
	removed := next(four, ring.Change{Remove: []ring.NodeID{four.Members()[3].ID}})
	wide := next(four, ring.Change{BucketN: map[string]int{"b": 4}})
	narrowed := next(wide, ring.Change{BucketN: map[string]int{"b": 3}})
	gains, owns := int64(len(ring.Gained(four, removed, self.ID))), int64(four.Owns(self.ID))
	result := func(disk *Disk, live ...*ring.Ring) Result {
		e, _ := ring.NewEpochs(live, 1, nil)
		return Result{Epochs: e, Members: map[ring.NodeID]Member{self.ID: {Report: Report{Disk: disk}}}}
	}
	small, large := Group{Whole: 1, Bytes: 1000}, Group{Whole: 1, Bytes: 50_000}
	joined := next(four, ring.Change{Join: []ring.Member{{ID: id(9), Name: "new", Weight: 1}}})
	waiting := result(&Disk{Data: 1000 * owns, Room: 1 << 30}, four)
	waiting.Waiting = map[ring.NodeID]Member{id(8): {Name: "new", Report: Report{Disk: &Disk{}}}}
	full := &Disk{Room: -1, Groups: []Group{{1, 1000, 500 * gains}}}
	relief := next(four, ring.Change{Replace: map[ring.NodeID]ring.Member{four.Members()[3].ID: {ID: id(9), Name: "new", Weight: 1}}})
	if freed := result(full, four, removed).freed(relief, self.ID, full); freed != 500*gains {
		t.Errorf("a relief frees %d bytes, want %d", freed, 500*gains)
	}
	for name, tc := range map[string]struct {
		got  []Shortage
		need int64
	}{
		"just enough room":    {result(&Disk{Data: 1000 * owns, Room: 1200 * gains}, four).Shortages(removed), 0},
		"no margin":           {result(&Disk{Data: 1000 * owns, Room: 1000 * gains}, four).Shortages(removed), 1200 * gains},
		"no report":           {result(nil, four).Shortages(removed), 0},
		"full, gains nothing": {result(&Disk{Data: 1000, Room: -5}, four).Shortages(four), 0},
		"half is copied":      {result(&Disk{Groups: []Group{{1, 1000, 500 * gains}}}, four, removed).Shortages(removed), 600 * gains},
		"a large bucket stays": {result(&Disk{Groups: []Group{small, large}}, wide).
			Shortages(next(wide, ring.Change{Remove: removed.Layout().Removed})), 1200 * gains},
		"a large bucket moves": {result(&Disk{Groups: []Group{small, large}}, narrowed).BucketShortages(wide, "b", 0), 60_000 * gains},
		"a bucket's first n":   {result(&Disk{Groups: []Group{large}}, four).BucketShortages(wide, "b", 10), 12 * gains},
		"a waiting node":       {waiting.Shortages(joined), 1200 * int64(joined.Owns(id(9)))},
	} {
		var need int64
		for _, s := range tc.got {
			need += s.Need
		}
		if need != tc.need || gains == 0 {
			t.Errorf("%s: %d bytes, want %d", name, need, tc.need)
		}
	}
}
