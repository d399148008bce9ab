package checker

import (
	"bytes"
	"slices"
	"testing"
	"time"
)

// page is a page of the bucket b in one second. If it has values, it has an event of the key k; "-" says that k is deleted.
func page(at int, p Page, values ...string) *Page {
	p.Bucket, p.Start, p.End = "b", time.Duration(at)*time.Second, time.Duration(at+1)*time.Second
	switch {
	case len(values) == 0:
	case values[0] == "-":
		p.Events = []Event{{Key: "k"}}
	default:
		p.Events = []Event{{Key: "k", Found: true, Got: values}}
	}
	return &p
}

var (
	born     = page(0, Page{First: true})
	partial  = Page{}
	complete = Page{Complete: true}
	lastPage = Page{Complete: true, Last: true}
	gone     = Page{StartOver: "410"}
)

// expectRules judges a history as it is read back from its file.
func expectRules(t *testing.T, h *History, want ...Rule) {
	t.Helper()
	var file bytes.Buffer
	if err := h.Write(&file); err != nil {
		t.Fatal(err)
	}
	h, err := Read(&file)
	if err != nil {
		t.Fatal(err)
	}
	var got []Rule
	violations := h.Judge()
	for _, v := range violations {
		got = append(got, v.Rule)
	}
	slices.Sort(got)
	if !slices.Equal(slices.Compact(got), want) {
		t.Errorf("%v, want %q", violations, want)
	}
}

func TestFollowersAreJudgedByTheirCopies(t *testing.T) {
	var (
		majority   = []*Operation{put("a", 2, 3, Operation{Strict: true, W: 2})}
		alone      = []*Operation{put("a", 2, 3, Operation{Strict: true, W: 1})}
		sloppy     = []*Operation{put("a", 2, 3, Operation{W: 2})}
		unfinished = []*Operation{put("a", 2, 3, Operation{W: 2, Outcome: Unknown})}
		deleted    = []*Operation{sloppy[0], del(6, 7, Operation{W: 2, Sure: []string{"a"}})}
		halfGone   = []*Operation{sloppy[0], del(6, 7, Operation{W: 2, Sure: []string{"a"}, Outcome: Unknown})}
		a          = []string{"a"}
	)
	for name, c := range map[string]struct {
		ops   []*Operation
		final []string
		moved bool
		pages []*Page
		want  []Rule
	}{
		"up to date":                   {majority, a, false, []*Page{page(1, complete), page(4, complete, "a"), page(9, lastPage)}, nil},
		"late, and says so":            {majority, a, false, []*Page{page(4, partial), page(9, lastPage, "a")}, nil},
		"late, but complete":           {majority, a, false, []*Page{page(4, complete), page(9, lastPage, "a")}, []Rule{Incomplete}},
		"one replica promises nothing": {alone, a, false, []*Page{page(4, complete), page(9, lastPage, "a")}, nil},
		"hints promise nothing":        {sloppy, a, false, []*Page{page(4, complete), page(9, lastPage, "a")}, nil},
		"a stale event":                {majority, a, false, []*Page{page(4, partial, "-"), page(9, lastPage, "a")}, []Rule{Unread}},
		"an invented event":            {majority, a, false, []*Page{page(4, partial, "a", "x"), page(9, lastPage, "a")}, []Rule{Invented}},
		"never told":                   {sloppy, a, true, []*Page{page(9, lastPage)}, []Rule{Behind}},
		"never told of an unfinished":  {unfinished, a, true, []*Page{page(9, lastPage)}, []Rule{Behind}},
		"never told of the delete":     {deleted, nil, true, []*Page{page(4, partial, "a"), page(9, lastPage)}, []Rule{Behind}},
		"a new listing lacks it": {sloppy, a, false,
			[]*Page{page(4, partial, "a"), page(6, Page{First: true}), page(9, lastPage)}, []Rule{Behind}},
		"a new listing drops it": {deleted, nil, false,
			[]*Page{page(4, partial, "a"), page(8, Page{First: true}), page(9, lastPage)}, nil},
		"a write went with its copy":  {unfinished, nil, true, []*Page{page(4, partial, "a"), page(9, lastPage)}, nil},
		"no copy went":                {unfinished, nil, false, []*Page{page(4, partial, "a"), page(9, lastPage)}, []Rule{Behind}},
		"a delete went with its copy": {halfGone, a, true, []*Page{page(7, partial, "-"), page(9, lastPage)}, nil},
		"read before that delete":     {halfGone, a, true, []*Page{page(4, partial, "-"), page(9, lastPage)}, []Rule{Behind}},
	} {
		for _, lww := range [][]string{nil, {"b"}} {
			if lww != nil && name == "an invented event" {
				continue
			}
			t.Run(name, func(t *testing.T) {
				expectRules(t, &History{
					Options: Options{N: 3, Wiped: c.moved, LWW: lww}, Operations: c.ops, Pages: append([]*Page{born}, c.pages...),
					Final: Final{Keys: map[string]FinalKey{"b/k": {Values: c.final}}},
				}, c.want...)
			})
		}
	}
}

func TestTheFollowerOfAStrongBucketIsAReader(t *testing.T) {
	seen := StrongSeen{Found: true, Value: 7, Version: 1, Fence: 1}
	write := []*StrongOp{{Key: "b/k", Kind: Put, Number: 7, Begin: 2 * time.Second, End: 3 * time.Second, StrongSeen: seen}}
	told := Page{Complete: true, Events: []Event{{Key: "k", Found: true, Strong: &seen}}}
	expectRules(t, &History{Strong: write, Pages: []*Page{born, page(4, partial), page(6, told)}})
	expectRules(t, &History{Strong: write, Pages: []*Page{born, page(4, complete), page(6, told)}}, NotLinearizable)
	expectRules(t, &History{Strong: write, Pages: []*Page{born, page(0, told)}}, NotLinearizable)
}

func TestAFastClockMustNotHideAnExpiringKeyFromTheListing(t *testing.T) {
	seen := StrongSeen{Found: true, Value: 7, Version: 1, Fence: 1}
	put := &StrongOp{Key: "b/k", Kind: Put, Number: 7, TTL: 10 * time.Second, Begin: time.Second, End: 2 * time.Second, StrongSeen: seen}
	get := &StrongOp{Key: "b/k", Kind: Get, Begin: 8 * time.Second, End: 9 * time.Second, StrongSeen: seen}
	listing := page(4, Page{First: true, Complete: true})
	h := &History{Options: Options{Skew: 9 * time.Second}, Strong: []*StrongOp{put, get}, Pages: []*Page{listing}}
	expectRules(t, h, NotLinearizable)
}

func TestAStartOverNeedsAReason(t *testing.T) {
	loss := func(at, losses int) Break {
		return Break{Span: Span{time.Duration(at) * time.Second, time.Duration(at) * time.Second}, Losses: losses}
	}
	pages := []*Page{born, page(4, complete), page(6, partial), page(10, gone)}
	for name, c := range map[string]struct {
		breaks []Break
		want   []Rule
	}{
		"nothing":              {nil, []Rule{StartedOver}},
		"one loss":             {[]Break{loss(5, 1)}, []Rule{StartedOver}},
		"two losses":           {[]Break{loss(5, 1), loss(8, 1)}, nil},
		"caught up in between": {[]Break{loss(2, 1), loss(8, 1)}, []Rule{StartedOver}},
		"a new log":            {[]Break{loss(5, 2)}, nil},
		"a new log, but later": {[]Break{loss(12, 2)}, []Rule{StartedOver}},
	} {
		t.Run(name, func(t *testing.T) { expectRules(t, &History{Pages: pages, Breaks: c.breaks}, c.want...) })
	}
	expectRules(t, &History{Pages: []*Page{born, page(2, Page{StartOver: "410", Region: "far"})}})
}
