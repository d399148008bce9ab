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

// SkipRace skips a test under the race detector, and says why the detector would learn nothing or spoil the result.
func SkipRace(t testing.TB, why string) {
	t.Helper()
	if Race {
		t.Skip("not with the race detector: " + why)
	}
}

// Seeds returns how many of n seeds a randomized test tries: all, or an eighth under the race detector, which is ten times as slow.
func Seeds(n uint64) uint64 {
	if Race {
		return max(n/8, 1)
	}
	return n
}
