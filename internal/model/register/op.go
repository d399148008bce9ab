package register

import (
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
)

// Kind is what a request does.
type Kind uint8

// The kinds of a request. Their numbers travel between nodes: append only.
const (
	Read Kind = iota
	Put
	Delete
	Add
)

// MaxNumber bounds the results of Add in both directions. JSON carries such numbers exactly.
const MaxNumber = 1<<53 - 1

// MaxVersions bounds the list of one condition.
const MaxVersions = 1024

// Op is one request to a register. The zero value is a read.
type Op struct {
	Kind Kind

	Value       []byte // of Put
	ContentType string // of Put

	// TTL makes the value of Put or Add expire. It counts from the clocks of the primaries. 0: Expiry applies.
	TTL time.Duration
	// Expiry is an end in Unix milliseconds, as in a backup. 0: never.
	Expiry int64
	// KeepExpiry: a value that expires passes its expiry on to the new one. TTL and Expiry apply otherwise.
	KeepExpiry bool

	Delta    int64  // of Add
	Min, Max *int64 // bounds of Add's result; nil: none

	Match     *Versions // the key has a value with one of these versions; nil: not given
	NoneMatch *Versions // the key has no value with one of these versions; nil: not given

	// ID names a write that has an Idempotency-Key; see Identify. It is zero otherwise.
	ID ID
	// Retry says that the write was sent before. Since is then a version from before the first attempt, or 0. Both need an ID.
	Retry bool
	Since uint64
}

// ID names a write: a hash of its Idempotency-Key, and a hash of what it asks for.
type ID struct {
	Key     [16]byte
	Request [8]byte
}

// Identify gives a write the ID of an Idempotency-Key. Call it when the other fields are set. An empty key does nothing.
// The expiry is no part of the ID, so a retry may ask for the time that is left.
func (o *Op) Identify(idempotencyKey string) {
	if idempotencyKey == "" || o.Kind == Read {
		return
	}
	e := wire.NewEncoder()
	defer e.Free()
	o.encodeChange(e)
	key, request := sha256.Sum256([]byte(idempotencyKey)), sha256.Sum256(e.Bytes())
	o.ID = ID{[16]byte(key[:]), [8]byte(request[:])}
}

// Keyed reports whether the request has an ID.
func (o *Op) Keyed() bool { return o.ID != ID{} }

// AsRetry returns a keyed write for the case that it may have reached a coordinator already.
func (o Op) AsRetry() Op {
	if o.Retry {
		return o
	}
	o.Retry, o.Since = true, 0
	if m := o.Match; m != nil && !m.Any && len(m.List) > 0 {
		o.Since = slices.Min(m.List) // an attempt that took effect followed one of these
	}
	return o
}

// Stores reports whether the request writes a value.
func (o *Op) Stores() bool { return o.Kind == Put || o.Kind == Add }

func (o *Op) expires() bool { return o.Stores() && (o.TTL > 0 || o.Expiry != 0) }

// Versions is a set of versions.
type Versions struct {
	Any  bool
	List []uint64
}

func (v *Versions) contain(s *state) bool {
	return s.found && (v.Any || slices.Contains(v.List, s.version))
}

// Verdict is how a register judged a request.
type Verdict uint8

// The verdicts. Their numbers are stored: append only.
const (
	// Done: the request took effect.
	Done Verdict = iota
	// Mismatch, OutOfBounds, WrongType, Overflow and IDReused are refusals; see their errors.
	Mismatch
	OutOfBounds
	WrongType
	Overflow
	IDReused
	// Unknown: the key no longer shows whether an earlier attempt took effect.
	Unknown
)

// Err returns the error of a refusal. It returns nil for Done and Unknown.
func (v Verdict) Err() error {
	return [Unknown + 1]error{
		Mismatch: ErrMismatch, OutOfBounds: ErrOutOfBounds, WrongType: ErrWrongType, Overflow: ErrOverflow, IDReused: ErrIDReused,
	}[v]
}

// The errors of requests that a register refused. The key's value is unchanged after each.
var (
	ErrMismatch    = errors.New("the condition does not hold")
	ErrOutOfBounds = errors.New("the result would be outside min and max")
	ErrWrongType   = errors.New("the key's value is no decimal integer")
	ErrOverflow    = errors.New("the result would be beyond ±(2^53 - 1)")
	ErrIDReused    = errors.New("the Idempotency-Key was used for another request")
)

// Answer is what a client is told.
type Answer struct {
	Verdict Verdict
	// Found says whether the key has a value after the request. Version and Fence are 0 in answers about an absent key,
	// except that a Delete that removed a value has a Version.
	Found          bool
	Version, Fence uint64
	Number         int64 // the result of Add
	// Repeated: an earlier attempt with the same ID got this answer. Of the fields below, only Expiry and Modified are set.
	Repeated bool

	Value       []byte // only of Read
	ContentType string
	Expiry      int64 // Unix milliseconds; 0: never
	Modified    int64 // Unix milliseconds
}
