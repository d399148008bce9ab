// Package crdt holds the values that merge by themselves: counters, sets and JSON documents.
//
// Each sibling of such a key holds the key's whole state. Show joins the states of the siblings into plain JSON. Apply joins them,
// too, applies one Change, and replaces all siblings. Replicas need no knowledge of the types to merge, repair or reap these keys.
// DESIGN.md has the rules and their reasons.
//
// Invariants:
//
//   - The join of states is commutative, associative and idempotent.
//   - Each list of a state is sorted and has no duplicates, so equal states have equal bytes.
//   - A Change is valid: only the constructors and DecodeChange make one.
//
// The package is pure: no clock, no I/O, no goroutine. It must not know buckets, replicas or HTTP.
package crdt
