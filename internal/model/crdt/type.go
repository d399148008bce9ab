package crdt

import (
	"errors"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/vclock"
)

// Type is the kind of a value that merges by itself. Its text is that of the bucket property.
type Type string

// The types.
const (
	Counter  Type = "counter"
	Set      Type = "set"
	Document Type = "document"
)

var types = [...]Type{Counter, Set, Document}

// Limits of one write. Concurrent writes may pass them together; then writes that shrink the value are still accepted.
const (
	// MaxCount bounds a counter and an amount in both directions. Every reader of JSON takes such a number exactly.
	MaxCount = 1<<53 - 1
	// MaxBytes bounds a set or a document. An element or a field counts for its path, its value and about 12 bytes.
	MaxBytes = 256 << 10
	// MaxDepth is how many objects and arrays may be nested in a document, its own object included.
	MaxDepth = 32
)

// Errors of the constructors of a Change and of Apply. Each is wrapped with the cause, in words for a user. Nothing was written.
var (
	// ErrMalformed: the text is not a change or a value of the type.
	ErrMalformed = errors.New("malformed")
	// ErrTooLarge: a set or a document would pass MaxBytes or MaxDepth.
	ErrTooLarge = errors.New("too large")
	// ErrOverflow: a counter or an amount would pass MaxCount.
	ErrOverflow = errors.New("overflow")
	// ErrWrongType: the key has a live value of another kind.
	ErrWrongType = errors.New("wrong type")
)

const contentTypePrefix = "application/vnd.dunlin."

// Valid reports whether t is one of the three types.
func (t Type) Valid() bool { return slices.Contains(types[:], t) }

// ContentType returns the content type that marks the stored siblings of the type.
func (t Type) ContentType() string { return contentTypePrefix + string(t) }

// TypeOf returns the type that a stored content type marks, or "". The match is exact.
func TypeOf(contentType string) Type {
	if name, ok := strings.CutPrefix(contentType, contentTypePrefix); ok && Type(name).Valid() {
		return Type(name)
	}
	return ""
}

// Typed reports whether a sibling of o is marked with a type. It needs no values.
func Typed(o vclock.Object) bool {
	for i := range o.Siblings {
		if TypeOf(o.Siblings[i].ContentType) != "" {
			return true
		}
	}
	return false
}
