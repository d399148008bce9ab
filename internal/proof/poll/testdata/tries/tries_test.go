// Package tries has tests that go wrong on purpose, for TestTheGateRetriesOnlyTimeouts. Most of them would pass a second try.
package tries

import (
	"os"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

func secondTry() bool { return os.Getenv("DUNLIN_TIMEOUTS") == "" }

func slow(t *testing.T) { poll.Ready(t, 0, "a node", secondTry) }

func wrong(t *testing.T) {
	if !secondTry() {
		t.Error("a wrong value")
	}
}

func TestSound(t *testing.T)         {}
func TestSkipped(t *testing.T)       { t.Skip() }
func TestSlowOnce(t *testing.T)      { slow(t) }
func TestSlowTwice(t *testing.T)     { poll.TimedOut(t, "a node") }
func TestSlowInABubble(t *testing.T) { synctest.Test(t, slow) }
func TestStaysWrong(t *testing.T)    { poll.Eventually(t, 0, "the value", secondTry) }
func TestWrongThenSlow(t *testing.T) { wrong(t); slow(t) }
func TestSlowThenWrong(t *testing.T) { defer wrong(t); slow(t) }
func TestWrongParent(t *testing.T)   { t.Run("slow", slow); wrong(t) }

func TestColumns(t *testing.T) {
	t.Run("slow", slow)
	t.Run("broken", (*testing.T).Fail)
}
