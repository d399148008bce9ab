package buckets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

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
	// Lacking returns the members, live or not, whose program is not known to have a feature. Nil: all have all.
	Lacking func(Feature) []ring.NodeID
	// Name returns the name of a member. It is required with Lacking.
	Name func(ring.NodeID) string
}

// Feature is a property, or a value of one, that older programs cannot read.
type Feature string

// The features.
const (
	Sessions Feature = "session"
	Types    Feature = "type"
	Regions  Feature = "regions" // the values local and each of r and w
)

func (d Deps) lacking(f Feature) []ring.NodeID {
	if d.Lacking == nil {
		return nil
	}
	return d.Lacking(f)
}

// require returns an *InvalidError that names the members which lack the feature that a property needs, if there are any.
func (d Deps) require(f Feature, property string) error {
	var names []string
	for _, id := range d.lacking(f) {
		names = append(names, d.Name(id))
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	what := "this property"
	if f == Regions {
		what = "regions"
	}
	return &InvalidError{property, "every member must run a program that knows " + what + "; update or start " + strings.Join(names, ", ") + " first"}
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
			r.Session = r.Session && !slices.Contains(d.lacking(Sessions), peer)
			if r.Type != "" && slices.Contains(d.lacking(Types), peer) {
				r.Type = ""
			}
			if (OfRegions(r.R) || OfRegions(r.W)) && slices.Contains(d.lacking(Regions), peer) {
				r.R, r.W = withoutRegions(r.R), withoutRegions(r.W)
			}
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
func (g *Registry) Names() (names []string) {
	for name, r := range g.All() {
		if r.Properties != (Properties{Version: r.Version}) { // the record of a dropped bucket stays, with the defaults
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Check returns the *InvalidError with which Set would refuse a patch now, or nil. It changes nothing.
func (g *Registry) Check(bucket string, patch Patch) error {
	if err := CheckName(bucket); err != nil {
		return err
	}
	p, err := patch.apply(g.Get(bucket))
	if err == nil && patch.Session != nil && p.Session {
		err = g.deps.require(Sessions, "session")
	}
	if err == nil && patch.Type != nil && p.Type != "" {
		err = g.deps.require(Types, "type")
	}
	if err == nil && patch.R != nil && OfRegions(p.R) {
		err = g.deps.require(Regions, "r")
	}
	if err == nil && patch.W != nil && OfRegions(p.W) {
		err = g.deps.require(Regions, "w")
	}
	return err
}

// Set changes a bucket's properties: on this node's disk, then at every live member. It waits for them until ctx
// ends, 5 s at most, and returns those that have not confirmed; they will pull the change later. Errors are ErrInvalid
// (an *InvalidError), ErrTooMany, or the store's, and then nothing was changed.
func (g *Registry) Set(ctx context.Context, bucket string, patch Patch) (missing []ring.NodeID, err error) {
	if err := g.Check(bucket, patch); err != nil {
		return nil, err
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
