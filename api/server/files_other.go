//go:build !unix

package server

// openFiles is enough for mostConns connections: there is no limit to ask for.
func openFiles() uint64 { return 2 * mostConns }
