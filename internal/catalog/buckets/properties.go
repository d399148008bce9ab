package buckets

import (
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/model/crdt"
)

// Limits of properties.
const (
	// MaxBuckets is how many buckets may have properties. Buckets without any cost nothing and have no limit.
	MaxBuckets = 10_000
	// MaxName is the length of a bucket's name in bytes.
	MaxName = spread.MaxName
	// MaxTTL is the longest time to live.
	MaxTTL = 10 * 365 * 24 * time.Hour
	// MinTTL is the shortest one: expiry is kept in milliseconds.
	MinTTL = time.Millisecond
	// MinChanges and MaxChanges bound how long members keep the entries of a bucket's log.
	MinChanges, MaxChanges = 2 * time.Hour, 30 * 24 * time.Hour
)

// The conflict policies.
const (
	Siblings = "siblings" // every concurrent write is kept and shown
	LWW      = "lww"      // the write with the highest hybrid-clock stamp is shown
)

// Version orders the changes of one bucket's properties.
type Version = spread.Version

// Properties of a bucket. The zero value is a bucket for which nothing was set.
type Properties struct {
	R, W          string        // a number, one, local, quorum or all, and for W also each; "": the node's default
	LastWriteWins bool          // the conflict policy
	TTL           time.Duration // of writes that give none; 0: they never expire
	Session       bool          // each client has a session, without asking for it
	Type          crdt.Type     // of the values, if they merge by themselves; never together with LastWriteWins
	Changes       time.Duration // how long members keep the entries of their logs; 0: nobody can follow the bucket
	Strict        bool          // sloppy=false: no fallback stands in, unless the request allows it
	MaxSize       int64         // bytes from which the bucket takes no new or larger values; 0: no limit
	Version       Version       // zero: nothing was ever set
}

// Conflict names the conflict policy.
func (p Properties) Conflict() string {
	if p.LastWriteWins {
		return LWW
	}
	return Siblings
}

// OfStrong returns the properties that apply in a strong bucket, which always uses a majority and has no conflicts.
func (p Properties) OfStrong() Properties {
	p.R, p.W = "quorum", "quorum"
	p.LastWriteWins, p.Type, p.Strict, p.Version = false, "", false, Version{}
	return p
}

// Patch changes some properties and leaves those that are nil as they are. A pointer to "" (or to 0) sets a property
// back to its default.
type Patch struct {
	R, W     *string
	Conflict *string
	TTL      *time.Duration
	Session  *bool
	Type     *string
	Changes  *time.Duration
	Strict   *bool
	MaxSize  *int64
}

// Feature is a property, or a value of one, that older programs cannot read.
type Feature string

// The features. The feature of a whole property has the property's name.
const (
	Sessions      Feature = "session"
	Types         Feature = "type"
	Feeds         Feature = "changes"
	Regions       Feature = "regions" // the values local and each of r and w
	StrictQuorums Feature = "sloppy"
	Quotas        Feature = "max_size"
)

// property describes one property: how a patch sets it, how a record holds it, and what older programs get in its place.
type property struct {
	name string // as clients spell it
	field
	format int   // the first format of a record that holds the property
	bound  int64 // of the stored value, for wire.Max; 0: none. A duration is stored in milliseconds

	// The other fields are for a property that older programs cannot read.
	feature    Feature // all members must have it before a patch may set the property
	adjustable bool    // once the property is set, a patch may change it although a member lacks the feature
	prefix     string  // on disk, of the records that have the property; see spread.Extension
	tag        string  // tells a record with the property from the same version without it, in digests
}

// properties has the properties in the order in which a record stores them. Append a new property, with the next format, and with its
// own feature, prefix and tag. The order, the formats, the prefixes and the tags are on disks and in messages, so they never change.
var properties = []property{
	{
		name: "r", format: 1, bound: 8,
		field: bind(func(p *Properties, c Patch) (*string, *string) { return &p.R, c.R }, storedQuorum),
	}, {
		name: "w", format: 1, bound: 8,
		field: bind(func(p *Properties, c Patch) (*string, *string) { return &p.W, c.W }, storedQuorum),
	}, {
		name: "conflict", format: 1,
		field: bind(func(p *Properties, c Patch) (*bool, *string) { return &p.LastWriteWins, c.Conflict }, isLWW),
	}, {
		name: "ttl", format: 1, bound: MaxTTL.Milliseconds(),
		field: bind(func(p *Properties, c Patch) (*time.Duration, *time.Duration) { return &p.TTL, c.TTL }, between(MinTTL, MaxTTL)),
	}, {
		name: "session", format: 2, feature: Sessions,
		field: bind(func(p *Properties, c Patch) (*bool, *bool) { return &p.Session, c.Session }, anyValue),
	}, {
		name: "type", format: 3, bound: 16, feature: Types, // checkType judges the value
		field: bind(func(p *Properties, c Patch) (*string, *string) { return (*string)(&p.Type), c.Type }, anyValue),
	}, {
		name: "changes", format: 4, bound: MaxChanges.Milliseconds(), feature: Feeds, prefix: "bucket-whole/", tag: " changes ",
		field: bind(func(p *Properties, c Patch) (*time.Duration, *time.Duration) { return &p.Changes, c.Changes },
			between(MinChanges, MaxChanges)),
	}, {
		name: "sloppy", format: 5, feature: StrictQuorums, prefix: "bucket-strict/", tag: " strict ",
		field: bind(func(p *Properties, c Patch) (*bool, *bool) { return &p.Strict, c.Strict }, anyValue),
	}, {
		name: "max_size", format: 6, feature: Quotas, prefix: "bucket-quota/", tag: " quota ",
		field:      bind(func(p *Properties, c Patch) (*int64, *int64) { return &p.MaxSize, c.MaxSize }, validSize),
		adjustable: true, // a full bucket can always get more room
	},
}

// Features returns all features.
func Features() []Feature {
	all := []Feature{Regions}
	for _, x := range properties {
		if x.feature != "" {
			all = append(all, x.feature)
		}
	}
	return all
}
