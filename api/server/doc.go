// Package server accepts the connections of clients: HTTP/1.1, and over TLS also HTTP/2. It bounds the number of connections, the
// size of a header, and the time for a handshake, a header, an answer and a pause between requests.
//
// It must not know routes, users or keys. Without TLS, it answers a request that net/http cannot read with a problem document.
// [Abandoned] reports to a handler whether its client has left.
//
// Goroutines: those of net/http, which end with Shutdown or Close.
package server
