//go:build !linux

package index

// inMemory does not ask the system here, so lookups read their blocks page by page.
func inMemory([]byte) bool { return true }
