package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

// TestManualOfStrongBuckets runs each command of docs/strong.md once, and compares its answer with the text as TestTutorial does.
func TestManualOfStrongBuckets(t *testing.T) {
	t.Parallel()
	need(t, "curl", installed("curl"))
	const page = "docs/strong.md"
	text, err := os.ReadFile(filepath.Join("..", "..", "..", page))
	if err != nil {
		t.Fatal(err)
	}
	r := &reader{t: t, dir: t.TempDir(), base: freeBlock(t)}
	if err := os.Symlink(binary, filepath.Join(r.dir, "dunlin")); err != nil {
		t.Fatal(err)
	}
	r.follow(step{command: "./dunlin dev"})
	steps := stepsOf(page, string(text))
	for _, s := range steps {
		// Each command has a shell of its own, so a file carries the variables.
		got, err := r.shell("set -ae; touch variables; . ./variables; " + s.command + "; export -p >variables")
		if err == nil {
			err = differs(s.answer, got)
		}
		if err != nil {
			t.Fatalf("%s: %v", s.where, err)
		}
	}
	if len(steps) < 15 {
		t.Errorf("the page has %d commands; are its blocks still read?", len(steps))
	}
}
