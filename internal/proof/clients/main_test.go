package clients

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/seen"
)

var (
	languages    = flag.String("clients", "go,js,py,aio", "the drivers to test")
	partsAtOnce  = flag.Int("parts", 3, "how many parts of TestScenarios run at the same time")
	otherProgram = flag.String("program", "", "test this program, not one that is built from the source")
)

const (
	// patience separates a step that ends from one that hangs.
	patience = 90 * time.Second
	// promised is the time that a call may lose when a node fails, according to docs/clients.md.
	promised = 8 * time.Second
	// beforePollEnds limits steps for which the manual promises no time. It exposes a step that waits for a long poll of 30 s.
	beforePollEnds = 25 * time.Second
)

// goDriverVariable makes the test program the driver of the Go client.
const goDriverVariable = "DUNLIN_BE_THE_GO_DRIVER"

// buildDir holds the program that the tests build.
var buildDir string

func TestMain(m *testing.M) {
	if os.Getenv(goDriverVariable) != "" {
		driveGo(os.Stdin, os.Stdout)
		return
	}
	var err error
	if buildDir, err = os.MkdirTemp("", "dunlin-clients-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

var build = sync.OnceValues(func() (string, error) {
	if *otherProgram != "" {
		return *otherProgram, nil
	}
	path := filepath.Join(buildDir, "dunlin")
	if out, err := exec.Command("go", "build", seen.AuditFlag, "-o", path, "../../../cmd/dunlin").CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the program: %w\n%s", err, out)
	}
	return path, nil
})

func require(t *testing.T) {
	if !tier.Required("clients") {
		t.Skip("needs node and python3: set DUNLIN_REQUIRE=clients, as .ci/run does")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
