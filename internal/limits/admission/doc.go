// Package admission decides when a node begins the requests of its clients. Slots bounds the requests that a node holds, and Turns
// bounds the work that it has begun. In both, each bucket waits in lanes of its own. DESIGN.md has the rules and their reasons.
//
// The package must not know HTTP, or what a request does.
//
// Invariant: a request waits only while its lane has no room.
//
// Goroutines: Turns has a timer while the node is under load.
package admission
