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

// A reader can get through the whole manual. To make room, say a thing once, or move what only contributors need beside the code.
func TestTheManualStaysShort(t *testing.T) {
	const limit = 42_000
	pages, err := filepath.Glob("../../../docs/*.md")
	if err != nil || len(pages) < 20 {
		t.Fatalf("found only %d pages: %v", len(pages), err)
	}
	total := countWords(t, "README.md")
	for _, page := range pages {
		total += countWords(t, filepath.Join("docs", filepath.Base(page)))
	}
	if total > limit {
		t.Errorf("README.md and docs/*.md have %d words, at most %d", total, limit)
	}
}

// The changelog grows with each release, so its limit is for one release.
func TestEachReleaseInTheChangelogStaysShort(t *testing.T) {
	const limit = 800
	text, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	releases := strings.Split(string(text), "\n## ")[1:]
	if len(releases) < 4 {
		t.Errorf("found only %d releases", len(releases))
	}
	for _, release := range releases {
		if n := len(strings.Fields(release)); n > limit {
			name, _, _ := strings.Cut(release, "\n")
			t.Errorf("CHANGELOG.md has %d words under %q, at most %d", n, name, limit)
		}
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
