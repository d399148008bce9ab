package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// readPage returns a file of the repository.
func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// followReadme runs the README's commands, and gives those of Compose to a function. The comment behind a curl is its answer.
// Each curl runs once, as for a reader who pastes the block. Only the last one is repeated, because n3 heals in the background.
// The README quotes only the beginning of its refusal: see TestARefusedReadHasTwoTexts in package coordinator.
func followReadme(r *reader, compose func(step)) {
	r.t.Helper()
	steps := stepsOf("README.md", readPage(r.t, "README.md"))
	if len(steps) < 10 {
		r.t.Fatalf("the README has %d commands; is its block still read?", len(steps))
	}
	for i, s := range steps {
		if slices.Contains(doneAlready, s.command) {
			continue
		}
		if strings.HasPrefix(s.command, "docker compose ") {
			compose(s)
			continue
		}
		var limit time.Duration
		if i == len(steps)-1 {
			limit = patience
		}
		poll.Eventually(r.t, limit, "as "+s.where+" says", func() error {
			got, err := r.shell(s.command)
			if err == nil {
				err = differs(s.comment, got)
			}
			return err
		})
	}
}

// TestReadmeWithDev follows the README as a reader does who has Go, and no Compose.
func TestReadmeWithDev(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	need(t, "curl", installed("curl"))
	r := &reader{t: t, dir: t.TempDir(), base: freeBlock(t)}
	followReadme(r, func(s step) {
		_, withGo, starts := strings.Cut(s.comment, "with Go: ")
		switch {
		case starts:
			r.follow(step{where: s.where, command: withGo})
		case s.command == "docker compose kill n3":
			r.killNamed([]string{"n3"})
		default:
			r.typeInDev(step{where: s.where, command: "n3", answer: "… n3 is ready again …"})
		}
	})
}

// readmeWithCompose follows the README with real containers, and then rehearses a replacement as docs/replacing.md says.
func readmeWithCompose(t *testing.T) {
	project := fmt.Sprintf("dunlinreadme%d", os.Getpid())
	t.Setenv("COMPOSE_PROJECT_NAME", project)
	t.Cleanup(func() { _, _ = docker(t, 3*time.Minute, "docker", "compose", "down", "-v") })
	run := func(s step) {
		t.Helper()
		command := strings.ReplaceAll(s.command, "dunlin_", project+"_") // a volume is named after its project
		if _, err := docker(t, 15*time.Minute, "sh", "-c", command); err != nil {
			t.Fatalf("%s: %v", s.where, err)
		}
	}
	r := &reader{t: t, dir: t.TempDir(), base: 8000}
	followReadme(r, run)

	page := readPage(t, "docs/replacing.md")
	transcript, rehearsal, _ := strings.Cut(page, "\n## Rehearse it\n")
	_, transcript, _ = strings.Cut(transcript, "\n## 2. ")
	for _, s := range stepsOf("docs/replacing.md, rehearsal", rehearsal) {
		run(s)
	}
	followReplacement(t, stepsOf("docs/replacing.md, from step 2", transcript), func(args []string) (string, error) {
		out, err := docker(t, 2*time.Minute, slices.Concat([]string{"docker", "compose", "exec", "-T", "n1", "/dunlin"}, args)...)
		// These lines go to stderr, or concern only nodes that listen on all addresses.
		lines := slices.DeleteFunc(strings.Split(out, "\n"), func(line string) bool {
			return strings.HasPrefix(line, "waiting for ") || strings.HasPrefix(line, "warning: ")
		})
		return strings.Join(lines, "\n"), err
	})
	if got := expect(t, 200, "GET", "http://127.0.0.1:8003/kv/demo/greeting?r=3", ""); got != "still here" {
		t.Errorf("after the replacement: %q", got)
	}
}
