// Package register is the CASPaxos register of one key in a strong bucket. Its whole state is an ordinary vclock.Object, and
// a primary only merges what it is sent. The coordinator decides whether the result is a vote.
//
// A Tally counts the votes of one phase. A Proposer decides what the phases of one request send, and what the client is told.
// DESIGN.md in internal/kv/strong has the protocol and numbers the rules.
//
// The package is pure: no clock, no I/O, no goroutine.
package register
