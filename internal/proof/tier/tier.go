// Package tier lets a test of any package ask which tiers of tests are wanted. DUNLIN_REQUIRE names them, and CONTRIBUTING.md
// lists its values. The package also gives randomized tests their seeds.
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

// Heavy skips a test that takes long, unless heavy tests are required.
func Heavy(t testing.TB) {
	t.Helper()
	if !Required("heavy") {
		t.Skip("a heavy test: set DUNLIN_REQUIRE=heavy, as .ci/run release does")
	}
}

// SkipRace skips a test under the race detector, and says why the detector would learn nothing or spoil the result.
func SkipRace(t testing.TB, why string) {
	t.Helper()
	if Race {
		t.Skip("not with the race detector: " + why)
	}
}

// Search skips a test that only .ci/run search runs, unless the environment variable is set. It returns the variable's value.
func Search(t testing.TB, variable string) string {
	t.Helper()
	value := os.Getenv(variable)
	if value == "" {
		t.Skipf("a search: set %s, as .ci/run search does", variable)
	}
	return value
}
