// Package tier lets a test of any package ask which tiers of tests are wanted. DUNLIN_REQUIRE names them, and CONTRIBUTING.md
// lists its values.
package tier

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Required reports whether DUNLIN_REQUIRE names what.
func Required(what string) bool {
	return slices.Contains(strings.Split(os.Getenv("DUNLIN_REQUIRE"), ","), what)
}

// Heavy skips a test that takes long, unless heavy tests are required. .ci/heavy.awk finds such tests by the message.
func Heavy(t testing.TB) {
	t.Helper()
	if !Required("heavy") {
		t.Skip("a heavy test: set DUNLIN_REQUIRE=heavy, as .ci/run does")
	}
}

// Seeds returns how many of n seeds a randomized test tries: all, or an eighth with -short. The race detector runs with -short,
// and is ten times as slow.
func Seeds(n uint64) uint64 {
	if testing.Short() {
		return max(n/8, 1)
	}
	return n
}
