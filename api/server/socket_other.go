//go:build !linux && !darwin

package server

// inspect knows nothing about sockets on this system.
func inspect(uintptr) socketState { return socketState{} }

func unacked(uintptr) bool { return false }

func limitUnsent(uintptr) {}

func closedAfterWait(uintptr) bool { return false }
