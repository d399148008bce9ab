package buckets

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointHeld answers a page of the names of the buckets in which this node has, or had, keys: those after a bucket.
const EndpointHeld = "buckets.held"

const (
	namesVersion = 1      // of the format of a page
	maxHeld      = 10_000 // names in one page
)

// Held returns the names of the buckets in which this node or a live member has, or had, keys, sorted. heard are the nodes
// that this is known of. Members for which skip is true are not asked; skip may be nil.
func (g *Registry) Held(ctx context.Context, skip func(ring.NodeID) bool) (names []string, heard []ring.NodeID) {
	var mu sync.Mutex
	names, heard = g.holding(), []ring.NodeID{g.deps.Self}
	asked := g.deps.Alive()
	if skip != nil {
		asked = slices.DeleteFunc(slices.Clone(asked), skip)
	}
	g.Each(ctx, asked, func(ctx context.Context, id ring.NodeID) error {
		theirs, err := g.heldBy(ctx, id)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		names, heard = append(names, theirs...), append(heard, id)
		return nil
	})
	slices.Sort(names)
	return slices.Compact(names), heard
}

// holding lists the buckets of this node, sorted, in a slice of the caller's own.
func (g *Registry) holding() []string {
	if g.deps.Holding == nil {
		return nil
	}
	return slices.Sorted(slices.Values(g.deps.Holding()))
}

func (g *Registry) heldBy(ctx context.Context, id ring.NodeID) (names []string, err error) {
	after := ""
	for {
		body, err := g.Call(ctx, id, EndpointHeld, spread.AfterBytes(after))
		if err != nil {
			return nil, err
		}
		page, more, err := parseNames(body)
		if err != nil {
			return nil, fmt.Errorf("page of buckets: %w", err)
		}
		if names = append(names, page...); !more {
			return names, nil
		}
		if len(page) == 0 || page[0] <= after {
			return nil, fmt.Errorf("page of buckets does not go on after %q", after)
		}
		after = page[len(page)-1]
	}
}

func (g *Registry) handleHeld(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	after, err := spread.ParseAfter(body)
	if err != nil {
		return nil, err
	}
	names := g.holding()
	at, found := slices.BinarySearch(names, after)
	if found {
		at++
	}
	names = names[at:]
	return namesBytes(names[:min(len(names), maxHeld)], len(names) > maxHeld), nil
}

func namesBytes(names []string, more bool) []byte { return wire.Marshal(namesVersion, &more, &names) }

func parseNames(b []byte) (names []string, more bool, err error) {
	if err := wire.Unmarshal(b, namesVersion, &more, wire.Max(maxHeld, &names)); err != nil {
		return nil, false, err
	}
	for i, name := range names {
		if len(name) > MaxName || i > 0 && names[i-1] >= name {
			return nil, false, fmt.Errorf("%w: names out of order, or too long", wire.ErrMalformed)
		}
	}
	return names, more, nil
}
