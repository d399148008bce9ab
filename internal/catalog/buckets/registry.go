package buckets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Deps are what a Registry needs of its node.
type Deps struct {
	Self  ring.NodeID
	Store spread.Store
	Peers spread.Caller
	Alive func() []ring.NodeID // the live members, without Self
	// Members returns all members, without Self. Nil: the live ones are all.
	Members func() []ring.NodeID
	// Holding returns the names of the buckets in which this node has, or had, keys. Nil: none.
	Holding func() []string
	// Stamp is a fresh reading of the node's hybrid logical clock.
	Stamp func() vclock.Stamp
	Log   *slog.Logger // nil: slog.Default
	// Lacking returns the members, live or not, whose program is not known to have a feature. Nil: all have all.
	Lacking func(Feature) []ring.NodeID
	// Outdated returns the members whose latest known program lacks a feature. Only they are sent records without it: a member that
	// has just restarted is among those of Lacking, and would serve without the property. Nil: none.
	Outdated func(Feature) []ring.NodeID
	// Name returns the name of a member. It is required with Lacking.
	Name func(ring.NodeID) string
	// Followed is told Properties.Changes of all buckets that have it: before New returns, and before any change is shown or confirmed.
	// Nil: nobody wants to know.
	Followed func(map[string]time.Duration)
	// Limited is like Followed, for Properties.MaxSize.
	Limited func(map[string]int64)
	// Sick reports whether a member's disk cannot store a change. Such a member is sent the change, and counts as down. Nil: none is.
	Sick func(ring.NodeID) bool
}

func (d Deps) sick(member ring.NodeID) bool { return d.Sick != nil && d.Sick(member) }

const (
	metaPrefix = "bucket/"
	// maxKnown bounds what peers can make a node hold. It is above MaxBuckets, which bounds only what clients add:
	// the two sides of a cut may each have added that many, and nodes must converge nevertheless.
	maxKnown = 2 * MaxBuckets
)

// Registry holds the properties of all buckets. Safe for concurrent use.
type Registry struct {
	*spread.Table[record]
	deps      Deps
	confirmed *confirmedTypes

	stop context.CancelFunc
	done sync.WaitGroup
}

// New loads what the store holds. It starts nothing.
func New(d Deps) (*Registry, error) {
	if d.Stamp == nil || d.Store == nil {
		return nil, errors.New("bucket properties: a dependency is missing")
	}
	confirmed, err := loadConfirmedTypes(d.Store)
	if err != nil {
		return nil, err
	}
	node := spread.Deps{Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Members: d.Members, Log: d.Log}
	table, err := spread.New(node, spread.Kind[record]{
		What: "bucket properties", Stored: metaPrefix, Endpoints: "buckets.", Most: maxKnown, Parse: parseRecord, Merge: newest,
		Extensions: extensions(), For: d.readableBy,
		Changed: func(all map[string]record) {
			d.tellFollowed(all)
			d.publishLimits(all)
			confirmed.follow(all)
		},
	})
	return &Registry{Table: table, deps: d, confirmed: confirmed}, err
}

// Start begins the exchange with peers. Call it once.
func (g *Registry) Start() {
	g.Table.Start()
	ctx, cancel := context.WithCancel(context.Background())
	g.stop = cancel
	g.done.Go(func() { g.confirmLoop(ctx) })
}

// Close stops what Start began, and waits for it. It does nothing when Start was not called.
func (g *Registry) Close() {
	if g.stop != nil {
		g.stop()
	}
	g.done.Wait()
	g.Table.Close()
}

func (d Deps) tellFollowed(all map[string]record) {
	if d.Followed == nil {
		return
	}
	keep := map[string]time.Duration{}
	for name, r := range all {
		if r.Changes != 0 {
			keep[name] = r.Changes
		}
	}
	d.Followed(keep)
}

func (d Deps) publishLimits(all map[string]record) {
	if d.Limited == nil {
		return
	}
	limits := map[string]int64{}
	for name, r := range all {
		if r.MaxSize != 0 {
			limits[name] = r.MaxSize
		}
	}
	d.Limited(limits)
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
	before := g.Get(bucket)
	after, err := patch.apply(before)
	if err != nil {
		return err
	}
	return g.deps.requireFeatures(patch, before, after)
}

// Set changes a bucket's properties: on this node's disk, then at every live member. It waits for them until ctx
// ends, 5 s at most, and returns those that have not confirmed; they will pull the change later. Errors are ErrInvalid
// (an *InvalidError), ErrTooMany, or the store's, and then nothing was changed.
//
// If the patch names the type, members that are down are missing, too: they may only be cut off, and take writes of another type.
// That also holds for a repeated request, until this node has seen the type at every member.
func (g *Registry) Set(ctx context.Context, bucket string, patch Patch) (missing []ring.NodeID, err error) {
	if patch.Type == nil {
		return g.SetLive(ctx, bucket, patch)
	}
	if err := g.Check(bucket, patch); err != nil {
		return nil, err
	}
	var made record
	missing, err = g.Change(ctx, bucket, func(old record, known bool) (_ record, err error) {
		made, err = g.patching(bucket, patch)(old, known)
		return made, err
	})
	switch {
	case err != nil:
	case len(missing) == 0:
		g.confirmed.confirm(made)
	case g.confirmed.has(made):
		live := g.deps.Alive()
		missing = slices.DeleteFunc(missing, func(id ring.NodeID) bool { return !slices.Contains(live, id) || g.deps.sick(id) })
	}
	return missing, err
}

// SetLive is Set, but it never counts the members that are down, or whose disks are sick, as missing.
func (g *Registry) SetLive(ctx context.Context, bucket string, patch Patch) (missing []ring.NodeID, err error) {
	if err := g.Check(bucket, patch); err != nil {
		return nil, err
	}
	missing, err = g.ChangeLive(ctx, bucket, g.patching(bucket, patch))
	return slices.DeleteFunc(missing, g.deps.sick), err
}

// patching returns the function that makes a bucket's next record.
func (g *Registry) patching(bucket string, patch Patch) func(record, bool) (record, error) {
	return func(old record, known bool) (record, error) {
		if n := len(g.All()); !known && n >= MaxBuckets {
			return record{}, fmt.Errorf("%w: %d, at most %d", ErrTooMany, n, MaxBuckets)
		}
		p, err := patch.apply(old.Properties)
		// A change made here is newer than what is seen here, also when this clock is behind.
		p.Version = Version{Stamp: max(g.deps.Stamp(), old.Version.Stamp+1), Node: g.deps.Self}
		return record{bucket, p}, err
	}
}
