package checker

import (
	"bytes"
	"testing"
	"time"
)

func TestStrongKeysMustBeLinearizable(t *testing.T) {
	seen := func(value int64, version, fence uint64) StrongSeen {
		return StrongSeen{Found: true, Value: value, Version: version, Fence: fence}
	}
	put := StrongOp{Kind: Put, Number: 1, StrongSeen: seen(1, 256, 256)}
	lock := StrongOp{Kind: Put, Number: 1, TTL: 3 * time.Second, IfAbsent: true, StrongSeen: seen(1, 256, 256)}
	lost := StrongOp{Kind: Add, Number: 1, StrongSeen: StrongSeen{Unknown: true}}
	get := func(s StrongSeen) StrongOp { return StrongOp{Kind: Get, StrongSeen: s} }
	none, one, two := get(StrongSeen{}), get(seen(1, 256, 256)), get(seen(2, 512, 256))
	for name, c := range map[string]struct {
		ops []StrongOp // one each second
		ok  bool
	}{
		"read after write":         {[]StrongOp{none, put, one}, true},
		"stale read":               {[]StrongOp{put, none}, false},
		"unknown, never":           {[]StrongOp{put, lost, one, one}, true},
		"unknown, late":            {[]StrongOp{put, lost, one, two}, true},
		"unknown, taken back":      {[]StrongOp{put, lost, two, one}, false},
		"unknown, twice":           {[]StrongOp{put, lost, get(seen(3, 512, 256))}, false},
		"second winner":            {[]StrongOp{put, {Kind: Put, Number: 2, IfAbsent: true, StrongSeen: seen(2, 512, 256)}}, false},
		"refusal without a reason": {[]StrongOp{put, {Kind: Delete, IfVersion: 256, StrongSeen: StrongSeen{Refused: true}}}, false},
		"below the minimum":        {[]StrongOp{put, {Kind: Add, Number: -2, Min: new(int64), StrongSeen: seen(-1, 512, 256)}}, false},
		"version given again":      {[]StrongOp{put, {Kind: Delete}, put}, false},
		"fence changes":            {[]StrongOp{put, {Kind: Put, Number: 2, StrongSeen: seen(2, 512, 512)}}, false},
		"expires in time":          {[]StrongOp{lock, one, one, none}, true},
		"expires early":            {[]StrongOp{lock, none}, false},
		"expires late":             {[]StrongOp{lock, one, one, one, one}, false},
		"comes back":               {[]StrongOp{{Kind: Put, Number: 1, TTL: time.Second, StrongSeen: StrongSeen{Unknown: true}}, one, none, one}, false},
	} {
		h := &History{}
		for i, o := range c.ops {
			o.Key, o.Begin = "b/k", time.Duration(i)*time.Second
			o.End = o.Begin + time.Millisecond
			h.RecordStrong(&o)
		}
		var file bytes.Buffer
		if err := h.Write(&file); err != nil {
			t.Fatal(err)
		}
		h, err := Read(&file)
		if err != nil {
			t.Fatal(err)
		}
		if got := h.Judge(); c.ok != (len(got) == 0) || !c.ok && got[0].Rule != NotLinearizable {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// A value outlasts its ttl by no more than clocks differ. Skew includes their jumps.
func TestWrongClocksLengthenATTLByTheirDifference(t *testing.T) {
	seen := StrongSeen{Found: true, Value: 1, Version: 256, Fence: 256}
	for at, want := range map[time.Duration]int{7 * time.Second: 0, 9 * time.Second: 1} {
		h := &History{Options: Options{Skew: 5 * time.Second, Jump: 2 * time.Second}}
		h.RecordStrong(&StrongOp{Key: "b/k", Kind: Put, Number: 1, TTL: 3 * time.Second, End: time.Millisecond, StrongSeen: seen})
		h.RecordStrong(&StrongOp{Key: "b/k", Kind: Get, Begin: at, End: at, StrongSeen: seen})
		if got := h.Judge(); len(got) != want {
			t.Errorf("read after %v: %v, want %d violations", at, got, want)
		}
	}
}
