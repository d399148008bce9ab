package house

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The release run executes each module's tests with all needs required, and fails if one skips. The tests of this file close
// the ways around that rule, so that every test belongs to the gate, the release run or the search.

const repository = "../../.."

// notTests are test functions that do nothing unless another program, or a person, starts them with a variable.
var notTests = []string{"TestMain", "TestHunt", "TestIdleClients", "TestSeed", "TestSettingsSeries"}

// skipping lists the files that may skip a test without package tier. A stage of the release run has what each of them needs.
var skipping = []string{
	"api/credentials_test.go",                           // one input of the fuzzer
	"api/server/idle_test.go",                           // open files
	"cmd/dunlin/kvcondition_test.go",                    // jq
	"internal/command/backup/file_test.go",              // /dev/full
	"internal/dev/fleet/lab_linux_test.go",              // root
	"internal/node/watch_test.go",                       // open files
	"internal/proof/clients/main_test.go",               // DUNLIN_REQUIRE
	"internal/proof/e2e/harness_test.go",                // DUNLIN_REQUIRE
	"internal/proof/e2e/torture_test.go",                // Linux
	"internal/storage/dir_test.go",                      // a user who is not root
	"internal/command/supervise/terminal_linux_test.go", // bash
}

var (
	scriptComment = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	leftOut       = regexp.MustCompile(`(?m)^elsewhere='(.*)'$`) // the tests or packages that a stage leaves to other stages
)

// script returns a file of .ci without its comments.
func script(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, ".ci", name))
	if err != nil {
		t.Fatal(err)
	}
	return scriptComment.ReplaceAllString(string(text), "")
}

// names returns the base names of the repository's files that match a pattern.
func names(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(repository, pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for i := range files {
		files[i] = filepath.Base(files[i])
	}
	return files
}

// stages returns the joined scripts of the stages whose names match a pattern.
func stages(t *testing.T, pattern string) (text string) {
	t.Helper()
	for _, name := range names(t, ".ci/stages/"+pattern) {
		text += script(t, "stages/"+name)
	}
	return text
}

func mentions(text, name string) bool {
	return regexp.MustCompile(`(^|[^\w-])` + regexp.QuoteMeta(name) + `($|[^\w/-])`).MatchString(text)
}

// testFunctions returns the source of each test in a file, by name.
func testFunctions(t *testing.T, s source) map[string]string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), s.file, s.text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]string{}
	for _, d := range f.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && strings.HasPrefix(fn.Name.Name, "Test") {
			tests[fn.Name.Name] = string(s.text[fn.Pos()-f.FileStart : fn.End()-f.FileStart])
		}
	}
	return tests
}

func testSources(t *testing.T) []source {
	t.Helper()
	return slices.DeleteFunc(sources(t), func(s source) bool { return !s.test() || s.pkg == "internal/proof/house" })
}

func TestEveryStageBelongsToARun(t *testing.T) {
	runs := regexp.MustCompile(`(?ms)^(gate|release|search)\(\) \{$.*?^\}$`).FindAllString(script(t, "run"), -1)
	for _, stage := range names(t, ".ci/stages/*") {
		if stage != "tools" && !mentions(strings.Join(runs, "\n"), stage) {
			t.Errorf("no run of .ci/run has the stage %s", stage)
		}
	}
}

func TestWhatAStageLeavesOutRunsElsewhere(t *testing.T) {
	all := stages(t, "*")
	chosen := leftOut.ReplaceAllString(all, "")
	for _, list := range leftOut.FindAllStringSubmatch(all, -1) {
		for name := range strings.SplitSeq(list[1], "|") {
			if !mentions(chosen, name) {
				t.Errorf("one stage leaves out %s, and no other stage runs it", name)
			}
		}
	}
}

func TestEveryGoTestBelongsToARun(t *testing.T) {
	returnsWithoutVariable := regexp.MustCompile(`(?m)^\t\S.*(os\.Getenv|os\.LookupEnv|tier\.Required)\(.*\n(\t\S.*\n){0,2}\t\treturn\b`)
	search, exists := stages(t, "search-*"), map[string]bool{}
	for _, s := range testSources(t) {
		for name, text := range testFunctions(t, s) {
			exists[name] = true
			if strings.Contains(text, "tier.Search(") && !mentions(search, name) {
				t.Errorf("%s: no stage of the search runs %s", s.file, name)
			}
			if returnsWithoutVariable.MatchString(text) && !slices.Contains(notTests, name) {
				t.Errorf("%s: %s passes without running; use tier.Heavy or tier.Search", s.file, name)
			}
		}
	}
	for _, name := range regexp.MustCompile(`\bTest[A-Z]\w*`).FindAllString(stages(t, "*"), -1) {
		if !exists[name] {
			t.Errorf("a stage names %s, which does not exist", name)
		}
	}
}

func TestEveryGoTestFileBelongsToARun(t *testing.T) {
	skips, needs := regexp.MustCompile(`t\.Skip(f|Now)?\(`), regexp.MustCompile(`(?:need\(t, |tier\.Required\()"(\w+)"`)
	all, required := stages(t, "*"), regexp.MustCompile(`(?m)^everything=.*$`).FindString(script(t, "lib"))
	linux := build.Default
	linux.GOOS, linux.GOARCH, linux.BuildTags = "linux", "amd64", nil
	for _, s := range testSources(t) {
		if built, err := linux.MatchFile(filepath.Join(repository, s.pkg), path.Base(s.file)); !built {
			t.Errorf("%s: no run meets the file's build constraints (%v)", s.file, err)
		}
		if inOtherModule(s.pkg) && !mentions(all, "go test -C "+s.pkg) && !mentions(all, "cd "+s.pkg+" || exit") {
			t.Errorf("%s is in a module of its own, and no stage has go test -C %s", s.file, s.pkg)
		}
		if skips.Match(s.text) && !slices.Contains(skipping, s.file) {
			t.Errorf("%s skips a test: use package tier, or make sure that the release run meets the condition and list the file here", s.file)
		}
		for _, need := range needs.FindAllSubmatch(s.text, -1) {
			if !mentions(required, string(need[1])) {
				t.Errorf("%s needs %s, which .ci/lib does not require", s.file, need[1])
			}
		}
	}
}

func inOtherModule(pkg string) bool {
	for dir := pkg; dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(filepath.Join(repository, dir, "go.mod")); err == nil {
			return true
		}
	}
	return false
}

// The test runners of Python and Node find files by their names.
func TestEveryClientTestBelongsToARun(t *testing.T) {
	helpers := []string{"driver.py", "server.py", "world.py", "driver.js", "world.js"}
	for _, file := range slices.Concat(names(t, "client/python/tests/*.py"), names(t, "client/javascript/test/*js")) {
		found := strings.HasSuffix(file, ".test.js") || strings.HasPrefix(file, "test_") && strings.HasSuffix(file, ".py")
		if !found && !slices.Contains(helpers, file) && !mentions(script(t, "examples"), file) {
			t.Errorf("no run finds %s: name it test_*.py or *.test.js", file)
		}
	}
}
