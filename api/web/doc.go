// Package web has what all HTTP handlers of Dunlin share: errors as problem documents, the parsing of queries, paths and JSON
// bodies, and the time limits of a request.
//
// It must not know routes, users, or what a request does. Each function that parses a client's input returns a *Problem that names
// the cause, or nil. The package starts no goroutines.
package web
