package matrix

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/seen"
)

var (
	otherProgram = flag.String("program", "", "test this program, not one that is built from the source")
	patience     = flag.Duration("patience", 2*time.Minute, "how long a step may take until it counts as hanging")
)

// buildDir holds the program that the tests build.
var buildDir string

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "dunlin-matrix-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

var build = sync.OnceValues(func() (string, error) {
	const source = "../../../cmd/dunlin"
	// The cache of go test notices changes only in what the test itself has opened.
	if _, err := os.ReadDir(source); err != nil {
		return "", err
	}
	path := filepath.Join(buildDir, "dunlin")
	if out, err := exec.Command("go", "build", seen.AuditFlag, "-o", path, source).CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the program: %w\n%s", err, out)
	}
	return path, nil
})

// program returns the path of the program under test.
func program(t *testing.T) string {
	t.Helper()
	if *otherProgram != "" {
		return *otherProgram
	}
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// excused has the commands without a row, and the reason for each.
var excused = map[string]string{
	"serve":          "is a node; torture and the simulator test nodes under faults",
	"dev":            "starts a cluster of its own, and takes no URL",
	"torture run":    "starts a cluster of its own, and takes no URL",
	"torture check":  "reads a file",
	"backup verify":  "reads a backup",
	"backup list":    "reads backups",
	"cert":           "writes files",
	"token operator": "computes the credential from the secret",
	"health":         "reports on one node, so it must not turn to another",
	"version":        "prints a constant",
	"completion":     "prints a script",
}

// commandLine matches a line of dunlin --help that names a command, such as "  kv get   Print the value of a key."
var commandLine = regexp.MustCompile(`(?m)^  (\w[\w-]*(?: \w[\w-]*)*)`)

// A new command needs a row or an excuse. The test does not guess which commands talk to a cluster.
func TestEveryCommandHasARowOrAnExcuse(t *testing.T) {
	help, err := exec.Command(program(t), "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	exists, hasRow := map[string]bool{}, map[string]bool{}
	for _, r := range slices.Concat(dataRows(), memberRows) {
		hasRow[r.command] = true
	}
	delete(hasRow, goClient)
	for _, match := range commandLine.FindAllStringSubmatch(string(help), -1) {
		command := match[1]
		exists[command] = true
		switch reason := excused[command]; {
		case reason == "" && !hasRow[command]:
			t.Errorf("dunlin %s is not tested under faults; give it a row, or a reason in excused if it needs none", command)
		case reason != "" && hasRow[command]:
			t.Errorf("dunlin %s has a row; delete its excuse", command)
		}
	}
	for command := range hasRow {
		if !exists[command] {
			t.Errorf("a row runs dunlin %s, which is no command", command)
		}
	}
	for command := range excused {
		if !exists[command] {
			t.Errorf("dunlin %s is excused, but is no command", command)
		}
	}
}
