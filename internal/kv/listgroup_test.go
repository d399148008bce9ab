package kv

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/limits/budget"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/vclock"
)

// shelf is a coordinator with many keys. It lists all of them, as if the dead ones had died after the listing.
type shelf struct {
	oneCopy
	keys    []string
	objects map[string]vclock.Object
	uneven  map[string]bool // a group hands these keys back, and their GETs are degraded
	broken  string          // the GET of this key fails

	gets    atomic.Int64
	groups  []int       // their sizes
	onGroup func(n int) // may be nil
}

var errBroken = errors.New("broken")

// newShelf calls write for each of n keys.
func newShelf(t *testing.T, n int, write func(w *world, i int)) *shelf {
	w := newWorld(t)
	s := &shelf{oneCopy: oneCopy{w}, objects: map[string]vclock.Object{}, uneven: map[string]bool{}}
	for i := range n {
		w.record = vclock.Record{}
		write(w, i)
		s.keys = append(s.keys, fmt.Sprintf("k%04d", i))
		s.objects[s.keys[i]] = w.record.Object
	}
	return s
}

func ofSize(size int) func(*world, int) {
	value := string(make([]byte, size))
	return func(w *world, _ int) { w.put(value) }
}

func (s *shelf) List(_ context.Context, req coordinator.ListRequest) (coordinator.ListPage, error) {
	from, _ := slices.BinarySearch(s.keys, req.After+"\x00")
	if rest := s.keys[from:]; len(rest) > req.Limit {
		return coordinator.ListPage{Keys: rest[:req.Limit], Next: rest[req.Limit-1]}, nil
	}
	return coordinator.ListPage{Keys: s.keys[from:]}, nil
}

func (s *shelf) Get(_ context.Context, req coordinator.GetRequest) (coordinator.GetResult, error) {
	if s.gets.Add(1); req.Key == s.broken {
		return coordinator.GetResult{}, errBroken
	}
	return coordinator.GetResult{Object: s.objects[req.Key], Acks: 2, N: 3, Degraded: s.uneven[req.Key]}, nil
}

func (s *shelf) GetGroup(_ context.Context, reqs []coordinator.GetRequest) []*coordinator.GetResult {
	if s.groups = append(s.groups, len(reqs)); s.onGroup != nil {
		s.onGroup(len(reqs))
	}
	results := make([]*coordinator.GetResult, len(reqs))
	for i, req := range reqs {
		if o := s.objects[req.Key]; !s.uneven[req.Key] && req.Key != s.broken && o.Bytes() <= MaxGroupedValues {
			results[i] = &coordinator.GetResult{Object: o, Acks: 2, N: 3}
		}
	}
	return results
}

func (s *shelf) PutGroup(context.Context, []coordinator.PutRequest, func(int, coordinator.PutResult, error)) {
	panic("a listing writes nothing")
}

func (s *shelf) service(grouped bool) *Service {
	size := func(_, key string, _ bool) (int, bool) { return s.objects[key].Bytes(), true }
	return New(s, Options{Now: s.now, Groups: s, MayGroup: func() bool { return grouped }, Size: size})
}

func (s *shelf) listing(limit int) Listing {
	return Listing{Target: s.target, Limit: limit, Values: true}
}

// pages lists all keys. Each page has a claim in b, if b is not nil.
func (s *shelf) pages(grouped bool, q Listing, b *budget.Budget) (pages []Page) {
	s.t.Helper()
	service := s.service(grouped)
	for need := PageCost; len(pages) == 0 || q.After != ""; {
		release := func() {}
		if b != nil {
			claim := b.Claim(nil)
			claim.Set(need)
			q.Room, release = service.NewRoom(&claim), claim.Release
		}
		page, err := service.List(s.t.Context(), q)
		release()
		if short, ok := errors.AsType[*ShortError](err); ok && short.Need > need {
			need = short.Need
			continue
		}
		if err != nil {
			s.t.Fatal(err)
		}
		pages, q.After, need = append(pages, page), page.Next, PageCost
	}
	return pages
}

func TestAPageReadsItsValuesInFewGroups(t *testing.T) {
	s := newShelf(t, 1000, ofSize(200))
	pages := s.pages(true, s.listing(1000), budget.New(32<<20))
	if len(pages) != 1 || len(pages[0].Values) != 1000 || s.gets.Load() > 0 || !slices.Equal(s.groups, []int{32, 64, 128, 256, 256, 256, 8}) {
		t.Errorf("%d pages took %d GETs and the groups %v", len(pages), s.gets.Load(), s.groups)
	}
}

// mixedShelf has keys of each sort. Each n-th key is uneven.
func mixedShelf(t *testing.T, n int) *shelf {
	s := newShelf(t, 700, func(w *world, i int) {
		switch first := w.put(fmt.Sprint(i)); {
		case i%50 == 49 && i > 300:
			ofSize(1_000_000)(w, i)
		case i%40 == 0:
			ofSize(MaxGroupedValues)(w, i)
		case i%7 == 0:
			w.put("sibling")
		case i%11 == 0:
			w.put("", deleting, after(first))
		case i%13 == 0:
			w.put("expired", after(first), func(wr *Write) { wr.Expiry = w.clock.UnixMilli() - 1 })
		case i%17 == 0:
			w.record = vclock.Record{} // reaped
		case i > 600:
			ofSize(15<<10)(w, i)
		}
	})
	for i := 0; i < len(s.keys); i += n {
		s.uneven[s.keys[i]] = true
	}
	return s
}

func TestGroupsDoNotChangeAPage(t *testing.T) {
	for _, n := range []int{1, 2, 5, 1000} {
		s := mixedShelf(t, n)
		for _, limit := range []int{1, 20, 100, 1000} {
			q := s.listing(limit)
			q.Props.LastWriteWins = limit == 100
			s.groups = nil
			if want := s.pages(false, q, nil); len(s.groups) > 0 || !reflect.DeepEqual(s.pages(true, q, nil), want) {
				t.Errorf("each %d. key is uneven, limit %d: the pages differ", n, limit)
			}
			if limit > 1 && len(s.groups) == 0 {
				t.Errorf("each %d. key is uneven, limit %d: no group was read", n, limit)
			}
		}
	}
}

// The first key of a page may need more than the budget has, while a group has answered the keys behind it.
func TestShortMemoryLosesNoKeyOfAGroup(t *testing.T) {
	s := mixedShelf(t, 5)
	joined := func(pages []Page) (all Page) {
		for _, p := range pages {
			all.Keys, all.Values = append(all.Keys, p.Keys...), append(all.Values, p.Values...)
		}
		return all
	}
	want := joined(s.pages(false, s.listing(1000), nil))
	for _, limit := range []int{256 << 10, 1 << 20, 4 << 20} {
		if got := joined(s.pages(true, s.listing(1000), budget.New(limit))); !reflect.DeepEqual(got, want) {
			t.Errorf("budget %d: %d keys, want %d", limit, len(got.Keys), len(want.Keys))
		}
	}
}

func TestAPageHoldsTheMemoryOfAGroupBeforeItReads(t *testing.T) {
	const size, limit = 15 << 10, 6 << 20
	s, b := newShelf(t, 600, ofSize(size)), budget.New(limit)
	other := b.Claim(nil)
	other.Set(1) // the only claim may take more than half
	read := 0
	s.onGroup = func(n int) {
		if used := b.Stats().Used; used < read*size+n*MaxGroupedValues || used > limit/2 {
			t.Errorf("a group of %d after %d values, with a claim of %d bytes", n, read, used)
		}
		read += n
	}
	service, claim := s.service(true), b.Claim(nil)
	q := s.listing(200)
	q.Room = service.NewRoom(&claim)
	page, err := service.List(t.Context(), q)
	if err != nil || read == 0 || len(page.Keys) < read || len(page.Keys) == q.Limit || page.Next != page.Keys[len(page.Keys)-1] {
		t.Errorf("%d keys, %d of them by groups, next %q: %v", len(page.Keys), read, page.Next, err)
	}
}

func TestGroupsEndWhereTheyDoNotHelp(t *testing.T) {
	s := newShelf(t, 300, ofSize(10))
	for _, key := range s.keys {
		s.uneven[key] = true
	}
	if s.pages(true, s.listing(300), nil); len(s.groups) != 1 || s.gets.Load() != 300 {
		t.Errorf("uneven keys: %d GETs and the groups %v", s.gets.Load(), s.groups)
	}
	s = newShelf(t, 300, ofSize(2*MaxGroupedValues))
	if s.pages(true, s.listing(50), budget.New(32<<20)); len(s.groups) != 1 {
		t.Errorf("six pages of large values: the groups %v", s.groups)
	}
}

func TestAPageInASessionReadsKeyByKey(t *testing.T) {
	s := newShelf(t, 40, ofSize(10))
	q := s.listing(40)
	q.Session = &session.Session{}
	if s.pages(true, q, nil); len(s.groups) > 0 || s.gets.Load() != 40 {
		t.Errorf("%d GETs and the groups %v", s.gets.Load(), s.groups)
	}
}

func TestAFailedReadBesideAGroupFailsThePage(t *testing.T) {
	s := newShelf(t, 100, ofSize(10))
	s.broken = s.keys[50]
	if _, err := s.service(true).List(t.Context(), s.listing(100)); !errors.Is(err, errBroken) {
		t.Errorf("got %v", err)
	}
}
