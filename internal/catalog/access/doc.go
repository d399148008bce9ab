// Package access keeps the users of a cluster: their rights and their tokens.
//
// Every node holds all users (package spread), and judges a credential by itself, so that no quorum is needed to log in. A node that is
// cut off admits what was revoked elsewhere until it meets another node.
//
// A token is random, shown once and stored as its SHA-256. The operator's credential is stored nowhere: it is signed with the cluster's
// secret and good for five minutes.
//
// The package knows neither HTTP nor routes. Invariants: no merge revives a token that was revoked, or whose user was deleted, whatever
// the clocks say; Identify takes no lock. It owns no goroutine but that of internal/catalog/spread.
package access
