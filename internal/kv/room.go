package kv

import (
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const (
	// keyCost is the memory for one key while the replicas' lists are merged.
	keyCost = 4 << 10
	// leastKeys is how many keys a page may have, however short memory is.
	leastKeys = 32
	// PageCost is what the claim of a Room should hold at first.
	PageCost = leastKeys * keyCost
	// groupedCost is the memory for one read of a group, whose size nobody knows beforehand.
	groupedCost = MaxGroupedValues + 2<<10
)

// ShortError means that memory was short even for the first value of a page. The caller waits until its claim holds Need bytes, and
// asks again.
type ShortError struct{ Need int }

// Error gives the need.
func (e *ShortError) Error() string { return fmt.Sprintf("the page needs %d bytes of memory", e.Need) }

// EntryBytes returns the memory that a key and its result take in a page, with the JSON around the values.
func EntryBytes(key string, res *Result) int {
	return keyBytes(key) + res.Bytes + 2*len(res.Token) + (1+len(res.Live)+len(res.Deleted))*768
}

func keyBytes(key string) int { return 64 + 3*len(key) }

// Room is the memory of one page. It never waits: when the budget is short, the page ends early. A nil Room has no bound.
type Room struct {
	service *Service
	claim   *budget.Claim
	keys    int // bytes of the keys that may enter the page
	entries int // bytes of the entries so far
}

// NewRoom returns a Room that makes the claim grow with the page. The caller releases the claim.
func (s *Service) NewRoom(claim *budget.Claim) *Room { return &Room{service: s, claim: claim} }

// Another returns a Room with a claim of its own, which release ends. It is safe for concurrent use.
func (r *Room) Another() (_ *Room, release func()) {
	if r == nil {
		return nil, func() {}
	}
	claim := r.claim.Budget().Claim(nil)
	claim.SetOwner(r.claim.Owner())
	return r.service.NewRoom(&claim), claim.Release
}

func (r *Room) spare(n int) bool { return n <= r.claim.Bytes() || r.claim.TrySpare(n) }

// Limit returns for how many further keys there is room, up to limit.
func (r *Room) Limit(limit int) int {
	if r == nil {
		return limit
	}
	for limit > leastKeys && !r.spare(r.keys+r.entries+limit*keyCost) {
		limit = max(limit/2, leastKeys)
	}
	return limit
}

// full reports whether the page has no room to list further keys.
func (r *Room) full() bool { return r != nil && !r.spare(r.keys+r.entries+PageCost) }

// AddKeys counts keys that were listed.
func (r *Room) AddKeys(keys []string) {
	if r == nil {
		return
	}
	for _, key := range keys {
		r.keys += keyBytes(key)
	}
}

// Trim gives back what the finished page does not hold.
func (r *Room) Trim() { r.claim.Set(r.keys + r.entries) }

// groupSize returns for how many results of a group there is room, up to n. It returns 0 if that is less than leastGroup.
func (r *Room) groupSize(n int) int {
	for r != nil && !r.spare(r.keys+r.entries+n*groupedCost) {
		if n /= 2; n < leastGroup {
			return 0
		}
	}
	return n
}

// ReadNext calls read for all keys at once, and returns the outcomes for which there is room. It returns none if the page is
// full. If the page is still empty, the only outcome is then a *ShortError.
func (r *Room) ReadNext(t Target, keys []string, read func(key string) (Result, error)) ([]Result, []error) {
	alone := make([]int, len(keys))
	for i := range alone {
		alone[i] = i
	}
	return r.complete(t, step{keys, make([]Result, len(keys)), alone}, read)
}

// step is the next keys of a page, of which a group may have read some.
type step struct {
	keys    []string
	results []Result // one for each key
	alone   []int    // the ascending places of the keys that have no result yet
}

// cut ends the step after n keys, and frees the later results.
func (s *step) cut(n int) {
	clear(s.results[n:])
	before, _ := slices.BinarySearch(s.alone, n)
	s.keys, s.results, s.alone = s.keys[:n], s.results[:n], s.alone[:before]
}

func (s *step) keysAlone() []string {
	keys := make([]string, len(s.alone))
	for j, i := range s.alone {
		keys[j] = s.keys[i]
	}
	return keys
}

// complete is ReadNext for a step. It calls read only for the keys that have no result yet.
func (r *Room) complete(t Target, s step, read func(key string) (Result, error)) ([]Result, []error) {
	if r != nil && len(s.alone) > 0 {
		costs := make([]int, len(s.keys))
		for i, key := range s.keys {
			costs[i] = EntryBytes(key, &s.results[i])
		}
		for j, cost := range r.service.readCosts(t, s.keysAlone()) {
			costs[s.alone[j]] = cost
		}
		n, err := r.fit(costs)
		if err != nil {
			return []Result{{}}, []error{err}
		}
		s.cut(n)
	}
	keys, results, errs := s.keys, s.results, make([]error, len(s.keys))
	ForEachKey(s.keysAlone(), func(j int, key string) { results[s.alone[j]], errs[s.alone[j]] = read(key) })
	if r == nil {
		return results, errs
	}
	sizes := make([]int, len(keys)) // they may exceed the estimates
	for i, key := range keys {
		if errs[i] == nil {
			r.service.guesses.observe(t.Bucket, results[i].Bytes)
		}
		sizes[i] = EntryBytes(key, &results[i])
	}
	n, err := r.fit(sizes)
	if err != nil {
		return []Result{{}}, []error{err}
	}
	for _, size := range sizes[:n] {
		r.entries += size
	}
	return results[:n], errs[:n]
}

// fit makes room for as many further entries of these sizes as it can, and returns their number.
func (r *Room) fit(sizes []int) (int, error) {
	total := r.keys + r.entries
	for i, size := range sizes {
		switch total += size; {
		case r.spare(total):
		case i > 0 || r.entries > 0:
			return i, nil
		case size <= r.claim.Bytes(): // the caller has waited for this entry, and must not wait again because of the keys
			r.claim.Set(total)
		case !r.claim.Try(total):
			return 0, &ShortError{total}
		}
	}
	return len(sizes), nil
}

// readCosts is ReadCost for several keys of a bucket. If it needs the disk, it asks for all keys at once.
func (s *Service) readCosts(t Target, keys []string) []int {
	costs := make([]int, len(keys))
	for i, key := range keys {
		size, known := s.size(t.Bucket, key, false)
		if !known {
			ForEachKey(keys[i:], func(j int, key string) {
				costs[i+j] = s.ReadCost(Target{Bucket: t.Bucket, Key: key, Props: t.Props})
			})
			break
		}
		costs[i] = t.cost(size, readCopies)
	}
	return costs
}
