package kv

import (
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/register"
)

// After each error of this file, the attempt has stored nothing.

// ErrSessionUnsure refuses a write in a session whose preceding read was degraded.
var ErrSessionUnsure = errors.New("too few replicas answer to tell whether they hold all that this session has seen; nothing was stored or deleted")

// ErrContext refuses a write with a context in a bucket that has a type.
var ErrContext = errors.New("a bucket with a type takes no context")

// Errors of writes that a strong bucket does not take.
var (
	ErrStrongContext = errors.New("a strong bucket takes no context")
	ErrStrongDate    = errors.New("a strong bucket takes no date as the condition of a write")
	ErrStrongChange  = errors.New("a strong bucket has no sets or documents")
	ErrManyVersions  = fmt.Errorf("a condition may name up to %d ETags in a strong bucket", register.MaxVersions)
)

// RefusedError is the verdict of a strong key's register. Err is an error of package register.
type RefusedError struct {
	Err     error
	Acks, N int
}

// Error returns the text of Err.
func (e *RefusedError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *RefusedError) Unwrap() error { return e.Err }

// TypeError refuses a change that is for another type than the bucket's.
type TypeError struct {
	Bucket crdt.Type // "": the bucket has no type
	Change crdt.Type
}

// Error names the types.
func (e *TypeError) Error() string {
	if e.Bucket == "" {
		return fmt.Sprintf("this request changes a %s, but the bucket has no type", e.Change)
	}
	return fmt.Sprintf("this request changes a %s, but the bucket's type is %s", e.Change, e.Bucket)
}

// ConditionError refuses a write whose condition does not hold. Its fields describe the read that showed this.
type ConditionError struct {
	Acks, N  int
	Siblings int // live values of the key
}

// Error says that the condition failed.
func (*ConditionError) Error() string { return "the condition does not hold" }

// ReadError is the failure of the read before a write.
type ReadError struct{ Err error }

// Error returns the text of Err.
func (e *ReadError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ReadError) Unwrap() error { return e.Err }

// ConflictError refuses a write because of what the key holds. Err wraps an error of vclock.Minter.Mint.
type ConflictError struct {
	Err      error
	Siblings int // live values of the key; 0 if the key could not be read
}

// Error returns the text of Err.
func (e *ConflictError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ConflictError) Unwrap() error { return e.Err }
