package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// suite is some tests of the latest release. testdata/released/prepare.sh makes the trees and the programs in $WORK.
type suite struct {
	name      string
	tree      string // old has the release's clients, and mixed has the new clients
	command   string // for bash. $TESTS is a pattern of the tests to run
	tests     string // the Go tests to run, separated by spaces; empty: all
	noProgram bool   // the tests use only a client
}

const (
	oldGoTests   = `go test -count=1 -v -timeout 15m -run "$TESTS" `
	oldE2E       = `DUNLIN_E2E_PROGRAM=$WORK/real/dunlin ` + oldGoTests + `./internal/proof/e2e`
	oldScenarios = oldGoTests + `./internal/proof/clients -program "$WORK/real/dunlin"`
	// These tests share a file descriptor, a failing io.Writer or a variable with the command, which does not work across processes.
	skipInProcess = `-skip 'TestABackupDoesNotReplaceItsOwnOutput|TestChangesKeepsNoCursorOfAnUnprintedPage|TestAnEmptyURLChangesNothing' `
	// untimedScenarios pass on a busy machine, too.
	untimedScenarios = "TestClientsUnderstandEachOther TestGoRecipes " +
		"TestScenarios/tokens TestScenarios/fronts/(lost|listing|session|forgotten)"
)

var suites = []suite{
	{name: "manual", tree: "old", command: oldE2E,
		tests: "TestTutorial TestDevTour TestManualOfFeeds TestManualOfStrongBuckets TestRecipesThatExpire TestRestoreDrill TestProxies " +
			"TestReadmeWithDev TestManualOfReplacing"},
	{name: "manual-programs", tree: "mixed", command: `cd "$NEW"; work=$(mktemp -d -p "$WORK") stage=packages; . .ci/lib-clients
		ln -s "$WORK/real/dunlin" "$out"; "$WORK/mixed/.ci/examples" "$out"`},
	{name: "contract", tree: "old", command: oldE2E,
		tests: "TestContract TestContractWithNodesDown TestCommands TestCommandsWithEachKindOfCredentials TestGoClientExamples"},
	{name: "commands", tree: "old",
		command: oldGoTests + skipInProcess + `-ldflags "-w -X github.com/dunlindb/dunlin/cmd/dunlin.newProgram=$WORK/fake/dunlin" ` +
			"./cmd/dunlin"},
	{name: "go", tree: "mixed", noProgram: true, command: oldGoTests + "./client"},
	{name: "go-examples", tree: "mixed", command: oldE2E, tests: "TestGoClientExamples"},
	{name: "python", tree: "mixed", noProgram: true,
		command: "PYTHONPATH=$PWD/client/python/src /usr/bin/python3 -B -m unittest discover -v -s client/python/tests"},
	{name: "javascript", tree: "mixed", noProgram: true, command: "node --test --test-reporter=tap client/javascript/test/*.test.js"},
	{name: "new-clients", tree: "mixed", command: oldScenarios, tests: untimedScenarios},
	{name: "old-clients", tree: "old", command: oldScenarios, tests: untimedScenarios},
}

// These match the verdicts of go test, unittest, node --test and .ci/examples.
var (
	passedTest  = regexp.MustCompile(`(?m)^ *--- PASS: |\.\.\. ok$|^ *ok \d+ - |^ok  the programs`)
	skippedTest = regexp.MustCompile(`(?m)^.*(--- SKIP: |\.\.\. skipped|# SKIP).*`)
	goProgress  = regexp.MustCompile(`(?m)^(=== | *--- PASS).*\n`)
)

// TestReleasedTests runs the manual and the tests of the latest release against the program and the clients of this source.
func TestReleasedTests(t *testing.T) {
	heavy(t)
	need(t, "netns", exec.Command("unshare", "--net", "ip", "link").Run())
	need(t, "clients", installed("node"))
	edits := map[string][]exception{}
	for _, e := range readExceptions(t) {
		if e.suite != "" && !slices.ContainsFunc(suites, func(s suite) bool { return s.name == e.suite }) {
			t.Fatalf("%v: there is no suite %s", e, e.suite)
		}
		edits[e.suite] = append(edits[e.suite], e)
	}
	trees := prepareTrees(t)
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			trees.mustPass(t, s, edits[s.name])
			for i, e := range edits[s.name] {
				s.tests = e.test
				if _, err := trees.run(t, s, slices.Delete(slices.Clone(edits[s.name]), i, i+1)); err == nil {
					t.Errorf("%v: this difference does not occur; %s passes without the edit", e, e.test)
				}
			}
		})
	}
}

// releasedTrees is the directory that the suites know as $WORK.
type releasedTrees struct {
	dir string
	env []string
}

func prepareTrees(t *testing.T) releasedTrees {
	source, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	r := releasedTrees{dir: t.TempDir()}
	r.env = append(fleet.WithoutSettings(os.Environ()), "WORK="+r.dir, "NEW="+source, "PROGRAM="+binary, "DUNLIN_REQUIRE=heavy,clients")
	for _, tree := range []string{"old", "mixed"} {
		dir := filepath.Join(r.dir, tree)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		need(t, "history", unpack(released, dir))
	}
	prepare := exec.CommandContext(t.Context(), "bash", "testdata/released/prepare.sh")
	prepare.Env = r.env
	if out, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", prepare, err, out)
	}
	return r
}

// mustPass runs a suite, and checks that its tests and the new program really ran.
func (r releasedTrees) mustPass(t *testing.T, s suite, edits []exception) {
	ran := filepath.Join(r.dir, "ran")
	if err := os.RemoveAll(ran); err != nil {
		t.Fatal(err)
	}
	out, err := r.run(t, s, edits)
	passed := len(passedTest.FindAllString(out, -1))
	if err != nil || passed == 0 {
		t.Fatalf("%d tests of %s pass (%v):\n%s", passed, released, err, goProgress.ReplaceAllString(out, ""))
	}
	for _, line := range skippedTest.FindAllString(out, -1) {
		t.Errorf("a test of %s did not run: %s", released, strings.TrimSpace(line))
	}
	for test := range strings.FieldsSeq(s.tests) {
		if !regexp.MustCompile("--- PASS: " + test + "[ /]").MatchString(out) {
			t.Errorf("%s has no test %s", released, test)
		}
	}
	if _, err := os.Stat(ran); err != nil && !s.noProgram {
		t.Errorf("the tests never started the new program: %v", err)
	}
	t.Logf("%d tests and subtests pass", passed)
}

// run runs a suite with some edits, and then undoes the edits. The suite gets a network of its own, because it uses the default ports.
func (r releasedTrees) run(t *testing.T, s suite, edits []exception) (string, error) {
	for _, e := range edits {
		file := filepath.Join(r.dir, s.tree, e.file)
		text, was := fileText(t, file), strings.Join(e.was, "\n")
		if n := strings.Count(text, was); n != 1 {
			t.Fatalf("%v: %s has the old text %d times, want once", e, e.file, n)
		}
		overwrite(t, file, strings.Replace(text, was, strings.Join(e.now, "\n"), 1))
		defer overwrite(t, file, text)
	}
	var patterns []string
	for test := range strings.FieldsSeq(s.tests) {
		patterns = append(patterns, fmt.Sprintf("^%s$", strings.ReplaceAll(test, "/", "$/^")))
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "bash", "-ec", "ip link set lo up\n"+s.command)
	cmd.Dir, cmd.Env = filepath.Join(r.dir, s.tree), append(slices.Clone(r.env), "TESTS="+strings.Join(patterns, "|"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func overwrite(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
