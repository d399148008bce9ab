// Package api is Dunlin's HTTP interface. The table in routes.go lists all routes. This package checks credentials, admits requests,
// and answers those about keys. Its part admin answers operators, server accepts connections, and web has what they share.
//
// The package turns a client's request into a request of package kv, and the result or error into an answer. It checks
// every parameter before anything is changed. A setting that the request leaves open is the bucket's, else the node's. Every error
// says what is known about the outcome. The package must not know the rules of a write, where values are stored, or how nodes
// find each other: KV, Buckets and Cluster hide these. Where package client has a type for an answer, the answer is written with that
// type: its JSON is the interface.
//
// Invariants: a request that is refused with a 4xx has changed nothing; every answer is produced here, errors as
// application/problem+json, also where net/http cannot read a request; clients can make a node hold
// about Options.Memory bytes, and a few KiB for each request beside them (memory.go).
//
// Goroutines: those of one request, a batch's or a listing's workers, which the handler waits for.
package api
