// Package seen is a Bloom filter of the records that a store has had since it was opened. It spares a new key the search of the index.
//
// A wrong "absent" would let a write replace a record without merging it. So the store keeps two rules:
//
//   - The store adds each record that it found at its start, and only then calls Complete.
//   - The store adds a key before the commit that creates its record.
//
// The filter never forgets a key. An overfull filter rules fewer keys out, but stays right.
//
// The package does no I/O and starts no goroutine.
package seen

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cespare/xxhash/v2"
)

// Filter is safe for concurrent use.
type Filter struct {
	words    []atomic.Uint64
	complete atomic.Bool
	audit    bool
}

// New returns an empty filter of about so many bytes. With two bytes for each key, it rules out 99 % of the absent keys. With one byte,
// it rules out 96 %.
func New(bytes int64, audit bool) *Filter {
	return &Filter{words: make([]atomic.Uint64, max(1, bytes/8)), audit: audit}
}

// place returns four bits of one word, so a key costs one access to memory.
func (f *Filter) place(key []byte) (word *atomic.Uint64, bits uint64) {
	h := xxhash.Sum64(key)
	return &f.words[(h>>24)%uint64(len(f.words))], 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63)
}

// Add notes the index key of a record.
func (f *Filter) Add(key []byte) {
	word, bits := f.place(key)
	word.Or(bits)
}

// Complete says that all records of the start have been added.
func (f *Filter) Complete() { f.complete.Store(true) }

// Absent reports whether the index certainly has no record under a key. In an audit, Absent checks each "absent" by stored, which looks
// the key up in the index, and panics if the filter is wrong.
func (f *Filter) Absent(key []byte, stored func() bool) bool {
	if !f.lacks(key) {
		return false
	}
	if f.audit && stored() && f.lacks(key) { // else a commit may have created the record meanwhile
		panic(fmt.Sprintf("seen: the filter lacks %q, which the index has", key))
	}
	return true
}

func (f *Filter) lacks(key []byte) bool {
	if !f.complete.Load() {
		return false
	}
	word, bits := f.place(key)
	return word.Load()&bits != bits
}

// AuditFlag is the argument of go build that makes Audited true in a program.
const AuditFlag = "-ldflags=-X=github.com/dunlindb/dunlin/internal/storage/seen.audit=on"

var audit string

// Audited reports whether this process is a test, or a program that a test has built with AuditFlag.
func Audited() bool { return audit != "" || testing.Testing() }
