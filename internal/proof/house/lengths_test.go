package house

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The pages that every user reads stay short. A capability belongs on a page of its own, together with its limits.
func TestPagesStayShort(t *testing.T) {
	for page, limit := range map[string]int{
		"README.md":            600,
		"docs/consistency.md":  1300,
		"docs/known-limits.md": 2800,
	} {
		checkWords(t, page, limit)
	}
}

// A design note has purpose, invariants, protocol, the argument for safety, and rejected alternatives. The story of one bug
// belongs in the comment of its test.
func TestDesignNotesStayShort(t *testing.T) {
	checked := map[string]bool{}
	for _, s := range sources(t) {
		page := filepath.Join(s.pkg, "DESIGN.md")
		if _, err := os.Stat(filepath.Join("../../..", page)); err == nil && !checked[page] {
			checked[page] = true
			checkWords(t, page, 3000)
		}
	}
	if len(checked) < 15 {
		t.Errorf("found only %d design notes", len(checked))
	}
}

func checkWords(t *testing.T, page string, limit int) {
	t.Helper()
	if n := countWords(t, page); n > limit {
		t.Errorf("%s has %d words, at most %d", page, n, limit)
	}
}

// countWords counts words as wc -w does. The path is relative to the repository.
func countWords(t *testing.T, page string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../..", page))
	if err != nil {
		t.Fatal(err)
	}
	return len(strings.Fields(string(text)))
}
