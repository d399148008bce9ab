// Package epochs holds the rules for changes of members as functions of values: which layouts are live, how far each member
// has come with them, when older ones end, and which layout an operator's request makes.
//
// It is pure: it has no clock, no I/O, no randomness and no goroutine. Package cluster stores a State, exchanges it with other
// nodes, and passes in what it knows of them. ../DESIGN.md has the protocol.
//
// Invariants:
//   - The layouts of a State belong to one cluster, and their epochs ascend.
//   - The numbers of a Progress only grow.
//   - A member reports SyncAck for an epoch only when all members have reported Sync for exactly that epoch.
package epochs
