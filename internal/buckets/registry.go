package buckets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/spread"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Deps are what a Registry needs of its node.
type Deps struct {
	Self  ring.NodeID
	Store spread.Store
	Peers spread.Caller
	Alive func() []ring.NodeID // the live members, without Self
	// Holding returns the names of the buckets in which this node has, or had, keys. Nil: none.
	Holding func() []string
	// Stamp is a fresh reading of the node's hybrid logical clock.
	Stamp func() vclock.Stamp
	Log   *slog.Logger // nil: slog.Default
	// Able reports whether all members can read properties that the first releases did not have. Nil: they can.
	Able func() bool
	// Reads reports whether a member can read them. Nil: it can.
	Reads func(ring.NodeID) bool
}

const (
	metaPrefix = "bucket/"
	// maxKnown bounds what peers can make a node hold. It is above MaxBuckets, which bounds only what clients add:
	// the two sides of a cut may each have added that many, and nodes must converge nevertheless.
	maxKnown = 2 * MaxBuckets
)

// Registry holds the properties of all buckets. Safe for concurrent use.
type Registry struct {
	*spread.Table[record]
	deps Deps
}

// New loads what the store holds. It starts nothing.
func New(d Deps) (*Registry, error) {
	if d.Stamp == nil {
		return nil, errors.New("bucket properties: a dependency is missing")
	}
	table, err := spread.New(spread.Deps{Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Log: d.Log}, spread.Kind[record]{
		What: "bucket properties", Stored: metaPrefix, Endpoints: "buckets.", Most: maxKnown, Parse: parseRecord, Merge: newest,
		For: func(peer ring.NodeID, r record) record {
			r.Session = r.Session && (d.Reads == nil || d.Reads(peer))
			return r
		},
	})
	return &Registry{table, d}, err
}

// Handlers returns what answers the endpoints of this package.
func (g *Registry) Handlers() map[string]peer.Handler {
	handlers := g.Table.Handlers()
	handlers[EndpointHeld] = g.handleHeld
	return handlers
}

// Get returns the properties of a bucket, zero when none were set. It takes no lock.
func (g *Registry) Get(bucket string) Properties { return g.All()[bucket].Properties }

// Names returns the buckets that have properties, sorted.
func (g *Registry) Names() []string { return slices.Sorted(maps.Keys(g.All())) }

// Set changes a bucket's properties: on this node's disk, then at every live member. It waits for them until ctx
// ends, 5 s at most, and returns those that have not confirmed; they will pull the change later. Errors are ErrInvalid
// (an *InvalidError), ErrTooMany, or the store's, and then nothing was changed.
func (g *Registry) Set(ctx context.Context, bucket string, patch Patch) (missing []ring.NodeID, err error) {
	if err := CheckName(bucket); err != nil {
		return nil, err
	}
	if patch.Session != nil && *patch.Session && g.deps.Able != nil && !g.deps.Able() {
		return nil, &InvalidError{"session", "a member runs an older program, which does not know this property; update all nodes first"}
	}
	return g.Change(ctx, bucket, func(old record, known bool) (record, error) {
		if n := len(g.All()); !known && n >= MaxBuckets {
			return record{}, fmt.Errorf("%w: %d, at most %d", ErrTooMany, n, MaxBuckets)
		}
		p, err := patch.apply(old.Properties)
		// A change made here is newer than what is seen here, also when this clock is behind.
		p.Version = Version{Stamp: max(g.deps.Stamp(), old.Version.Stamp+1), Node: g.deps.Self}
		return record{bucket, p}, err
	})
}
