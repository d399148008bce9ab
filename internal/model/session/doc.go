// Package session remembers for a client which writes it has seen, so that a read can tell whether it is behind. A session is a set of
// names, each of some 20 bytes, that the client carries: as cookies, or as a header.
//
// The package is pure. It knows no HTTP, no network and no clock, and owns no goroutine. DESIGN.md has the rules and their reasons.
package session
