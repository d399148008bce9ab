package buckets

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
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

// Errors of Set: nothing was changed.
var (
	// ErrInvalid: a property or the bucket's name is not valid.
	ErrInvalid = errors.New("invalid bucket property")
	// ErrTooMany: MaxBuckets have properties already.
	ErrTooMany = errors.New("too many buckets with properties")
)

// InvalidError names the property at fault. It wraps ErrInvalid.
type InvalidError struct{ Property, Reason string }

// Error gives property and reason.
func (e *InvalidError) Error() string { return e.Property + ": " + e.Reason }

// Unwrap makes errors.Is match ErrInvalid.
func (e *InvalidError) Unwrap() error { return ErrInvalid }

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

// apply returns p changed by the patch, or an *InvalidError.
func (c Patch) apply(p Properties) (Properties, error) {
	var err error
	if c.R != nil {
		if p.R, err = storedQuorum("r", *c.R); err != nil {
			return p, err
		}
	}
	if c.W != nil {
		if p.W, err = storedQuorum("w", *c.W); err != nil {
			return p, err
		}
	}
	if c.Conflict != nil {
		switch *c.Conflict {
		case "", Siblings:
			p.LastWriteWins = false
		case LWW:
			p.LastWriteWins = true
		default:
			return p, &InvalidError{"conflict", fmt.Sprintf("%q is no policy; use %s or %s", *c.Conflict, Siblings, LWW)}
		}
	}
	if c.TTL != nil {
		if t := *c.TTL; t != 0 && (t < MinTTL || t > MaxTTL) {
			return p, &InvalidError{"ttl", fmt.Sprintf("%s is out of range; use %s to %s", t, MinTTL, MaxTTL)}
		}
		p.TTL = c.TTL.Truncate(time.Millisecond)
	}
	if c.Session != nil {
		p.Session = *c.Session
	}
	if c.Strict != nil {
		p.Strict = *c.Strict
	}
	if c.MaxSize != nil {
		if p.MaxSize = *c.MaxSize; p.MaxSize < 0 {
			return p, &InvalidError{"max_size", "a size cannot be negative"}
		}
	}
	if c.Type != nil {
		p.Type = crdt.Type(*c.Type)
	}
	if c.Changes != nil {
		if t := *c.Changes; t != 0 && (t < MinChanges || t > MaxChanges) {
			return p, &InvalidError{"changes", fmt.Sprintf("%s is out of range; use %s to %s", t, MinChanges, MaxChanges)}
		}
		p.Changes = c.Changes.Truncate(time.Millisecond)
	}
	return p, p.checkType()
}

// checkType returns an *InvalidError if the type is unknown, or does not go with the other properties.
func (p Properties) checkType() error {
	switch {
	case p.Type == "":
		return nil
	case !p.Type.Valid():
		return &InvalidError{"type", fmt.Sprintf("%.64q is no type; use counter, set or document, or null for none", p.Type)}
	case p.LastWriteWins:
		return &InvalidError{"type", fmt.Sprintf("a %s merges concurrent writes, and conflict=lww drops them; set one of the two to null", p.Type)}
	}
	return nil
}

// The formats of a record. Records are on disks: this package must be able to read each version for ever. Each version appends one
// field. A record is written in the oldest version that holds its properties, so that older programs can read it.
const (
	firstRecord   = 1
	sessionRecord = 2
	typeRecord    = 3
	changesRecord = 4
	strictRecord  = 5
	quotaRecord   = 6
	firstFields   = 8
	maxStamp      = 1 << 62 // so that a stamp can always be counted up
)

// record is one bucket's properties as stored and sent.
type record struct {
	bucket string
	Properties
}

// fields are in the order in which they are stored and sent. The two durations are in milliseconds.
func (r *record) fields(ttl, changes *int64) []any {
	return []any{
		quotaRecord, wire.Max(MaxName, &r.bucket), &r.Version.Stamp, &r.Version.Node,
		wire.Max(8, &r.R), wire.Max(8, &r.W), &r.LastWriteWins, wire.Max(MaxTTL.Milliseconds(), ttl), &r.Session,
		wire.Max(16, (*string)(&r.Type)), wire.Max(MaxChanges.Milliseconds(), changes), &r.Strict, &r.MaxSize,
	}
}

// Name implements spread.Record.
func (r record) Name() string { return r.bucket }

// newest merges two records of a bucket. Of one version, a node may hold what its former program could read of it.
func newest(a, b record) record {
	switch newer := b.Version.Compare(a.Version); {
	case newer > 0:
		return b
	case newer == 0:
		a.Session, a.Type, a.Changes = a.Session || b.Session, cmp.Or(a.Type, b.Type), cmp.Or(a.Changes, b.Changes)
		a.Strict, a.MaxSize = a.Strict || b.Strict, cmp.Or(a.MaxSize, b.MaxSize)
		if quorum.NamesRegions(b.R) {
			a.R = b.R
		}
		if quorum.NamesRegions(b.W) {
			a.W = b.W
		}
	}
	return a
}

// withoutQuota removes max_size, which release 0.4 cannot read.
func withoutQuota(r record) record {
	r.MaxSize = 0
	return r
}

// withoutStrict removes the property that release 0.4 cannot read.
func withoutStrict(r record) record {
	r.Strict = false
	return r
}

// withoutChanges removes the property that release 0.4 added.
func withoutChanges(r record) record {
	r.Changes = 0
	return r
}

// Identity implements spread.Record. Nodes of all releases make the same digests of what all can read.
func (r record) Identity() []byte {
	b := binary.BigEndian.AppendUint64([]byte{byte(len(r.bucket))}, uint64(r.Version.Stamp))
	b = append(append(b, r.Version.Node[:]...), r.bucket...)
	if r.Session {
		b = append(b, 1)
	}
	if quorum.NamesRegions(r.R) || quorum.NamesRegions(r.W) {
		b = append(b, " "+r.R+" "+r.W+" "...)
	}
	if r.Changes != 0 {
		b = append(b, " changes "...)
	}
	if r.Strict {
		b = append(b, " strict "...)
	}
	if r.MaxSize != 0 {
		b = append(b, " quota "...)
	}
	return append(b, r.Type...)
}

// Bytes implements spread.Record.
func (r record) Bytes() []byte {
	ttl, changes := r.TTL.Milliseconds(), r.Changes.Milliseconds()
	version := firstRecord
	switch {
	case r.MaxSize != 0:
		version = quotaRecord
	case r.Strict:
		version = strictRecord
	case r.Changes != 0:
		version = changesRecord
	case r.Type != "":
		version = typeRecord
	case r.Session:
		version = sessionRecord
	}
	fields := r.fields(&ttl, &changes)[:firstFields+version-firstRecord]
	fields[0] = version
	return wire.Marshal(fields...)
}

func parseRecord(b []byte) (r record, err error) {
	var ttl, changes int64
	earlier := []int{firstFields, firstFields + 1, firstFields + 2, firstFields + 3, firstFields + 4}
	if err := wire.UnmarshalFormats(b, r.fields(&ttl, &changes), earlier...); err != nil {
		return record{}, fmt.Errorf("bucket properties: %w", err)
	}
	r.TTL, r.Changes = time.Duration(ttl)*time.Millisecond, time.Duration(changes)*time.Millisecond
	if err := r.check(); err != nil {
		return r, err
	}
	if !bytes.Equal(r.Bytes(), b) { // also of a later version, of which this program would forget a part
		return r, fmt.Errorf("%w: bucket properties of another version", wire.ErrMalformed)
	}
	return r, nil
}

// check refuses records that Set cannot produce.
func (r record) check() error {
	asR, errR := storedQuorum("r", r.R)
	asW, errW := storedQuorum("w", r.W)
	if err := errors.Join(CheckName(r.bucket), errR, errW, r.checkType()); err != nil {
		return fmt.Errorf("%w: %v", wire.ErrMalformed, err)
	}
	tooShort := r.Changes != 0 && r.Changes < MinChanges
	if v := r.Version; tooShort || r.MaxSize < 0 || asR != r.R || asW != r.W || v.Stamp == 0 || v.Stamp > maxStamp || v.Node.IsZero() {
		return fmt.Errorf("%w: bucket properties that no node stores", wire.ErrMalformed)
	}
	return nil
}

// storedQuorum checks and normalises r or w, which may be empty. The caller checks whether a number fits N, which belongs to the layout.
func storedQuorum(name, s string) (string, error) {
	stored, err := quorum.Canonical(name, s, ring.MaxN)
	switch {
	case err == nil || s == "":
		return stored, nil
	case errors.Is(err, quorum.ErrReadEach):
		return "", &InvalidError{name, err.Error() + "; use local"}
	}
	return "", &InvalidError{name, fmt.Sprintf("%q is no number of replicas; use 1 to %d, one, quorum or all", s, ring.MaxN)}
}

// CheckName returns an *InvalidError unless s can be a bucket's name: 1 to MaxName bytes of A-Z a-z 0-9 . _ -
func CheckName(s string) error {
	if err := spread.CheckName(s); err != nil {
		return &InvalidError{"bucket", err.Error()}
	}
	return nil
}
