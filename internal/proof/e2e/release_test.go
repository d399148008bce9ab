package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// The commits of the releases. Their programs and data work together with those of this source.
const (
	firstRelease  = "43ecd38"  // 0.1
	secondRelease = "a6a6468"  // 0.2, the last without types, strong buckets and regions
	thirdRelease  = "4755fc9"  // 0.3, the last without feeds, settled counters and the index of names
	fourthRelease = "9c97e4f"  // 0.4, the last without data format 3, strict buckets and quotas
	fifthRelease  = "24613391" // 0.5

	released = fifthRelease // the latest
)

// since reports whether commit is the release first or a later release.
func since(first, commit string) bool {
	releases := []string{firstRelease, secondRelease, thirdRelease, fourthRelease, fifthRelease}
	return slices.Contains(releases[slices.Index(releases, first):], commit)
}

// newFormat returns the format that a release, or thisSource, gives a new data directory.
func newFormat(commit string) int {
	if commit == thisSource || since(fifthRelease, commit) {
		return 3
	}
	return 2
}

// release returns the program of an earlier commit, which is built from the history of this repository, once for each
// version of Go, and kept in the user's cache.
func release(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = t.TempDir()
	}
	dir := filepath.Join(cache, "dunlin-ci")
	program := filepath.Join(dir, strings.Join([]string{"dunlin", commit, runtime.Version(), runtime.GOARCH}, "-"))
	if _, err := os.Stat(program); err == nil {
		return program
	}
	source := t.TempDir()
	need(t, "history", unpack(commit, source))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	fresh, err := os.MkdirTemp(dir, "new-") // a build that is interrupted leaves no program
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(fresh)
	built := filepath.Join(fresh, "dunlin")
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", built, "./cmd/dunlin")
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil { // perhaps its modules are neither here nor within reach
		need(t, "history", fmt.Errorf("building the program of commit %s: %w\n%s", commit, err, out))
	}
	if err := os.Rename(built, program); err != nil {
		t.Fatal(err)
	}
	return program
}

// unpack writes the files of a commit into a directory. It fails where the history lacks the commit, as in a shallow clone.
func unpack(commit, dir string) error {
	root, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return fmt.Errorf("no history of git: %w", err)
	}
	var archive, problem bytes.Buffer
	git := exec.Command("git", "-C", strings.TrimSpace(string(root)), "archive", commit)
	git.Stdout, git.Stderr = &archive, &problem
	if err := git.Run(); err != nil {
		return fmt.Errorf("the history lacks commit %s (git fetch --unshallow): %w: %s", commit, err, strings.TrimSpace(problem.String()))
	}
	tar := exec.Command("tar", "-x", "-C", dir)
	tar.Stdin = &archive
	if out, err := tar.CombinedOutput(); err != nil {
		return errors.Join(err, errors.New(string(out)))
	}
	return nil
}
