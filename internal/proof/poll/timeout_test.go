package poll

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// The gate's script runs the tests of testdata/tries, one at a time.
func TestTheGateRetriesOnlyTimeouts(t *testing.T) {
	tier.Heavy(t)
	for pattern, want := range map[string]struct {
		passes, retried bool
		says            string
	}{
		"TestSound":         {true, false, "ok"},
		"TestSlowOnce":      {true, true, "ok"},
		"TestColumns/slow":  {true, true, "ok"},
		"TestSlowTwice":     {false, true, "a node"},
		"TestSlowInABubble": {false, false, "a node"},
		"TestStaysWrong":    {false, false, "the value"},
		"TestWrongThenSlow": {false, false, "a wrong value"},
		"TestSlowThenWrong": {false, false, "a wrong value"},
		"TestWrongParent":   {false, false, "a wrong value"},
		"TestSkipped":       {false, false, "must run here"},
		"TestRenamed":       {false, false, "matches no test"},
		"TestColumns/gone":  {false, false, "matches no test"},
	} {
		t.Run(pattern, func(t *testing.T) {
			t.Parallel()
			const script = `. .ci/lib; retrying noskip tries "$1" ./internal/proof/poll/testdata/tries`
			work := t.TempDir()
			cmd := exec.CommandContext(t.Context(), "bash", "-c", script, "bash", pattern)
			cmd.Dir, cmd.Env = "../../..", append(os.Environ(), "work="+work, "stage=tries", "DUNLIN_TIMEOUTS=")
			out, err := cmd.CombinedOutput()
			report, _ := os.ReadFile(filepath.Join(work, "retried")) // missing without a retry
			test, _, _ := strings.Cut(pattern, "/")
			if (err == nil) != want.passes || strings.Contains(string(report), test) != want.retried || !strings.Contains(string(out), want.says) {
				t.Errorf("want %+v, got %v, the report %q, and:\n%s", want, err, report, out)
			}
		})
	}
}
