package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// TestManualOfFeeds runs the commands of docs/changes.md from the text. Then it runs the copy in SQLite through a kill of the program,
// a start-over and a kill of a node.
func TestManualOfFeeds(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	need(t, "curl", errors.Join(installed("curl"), installed("jq"), exec.Command(python, "-c", "import httpx, sqlite3").Run()))
	m := strongManual{reader: &reader{t: t, dir: t.TempDir(), base: freeBlock(t)}}
	if err := os.Symlink(binary, filepath.Join(m.dir, "dunlin")); err != nil {
		t.Fatal(err)
	}
	m.follow(step{command: "./dunlin dev"})
	page := m.read("docs/changes.md")
	steps := stepsOf("docs/changes.md", page)
	if len(steps) < 10 {
		t.Errorf("the page has %d commands; are its blocks still read?", len(steps))
	}
	m.asPrinted(steps)

	_, program, _ := strings.Cut(page, "```python\n")
	program, _, _ = strings.Cut(program, "```")
	run := func(commands ...string) {
		t.Helper()
		for _, c := range commands {
			if _, err := m.shell(c); err != nil {
				t.Fatal(err)
			}
		}
	}

	kill := m.startPython(program)
	m.sqliteHolds("cart/bob=plums")
	run("./dunlin kv put shop cart/cy figs", "./dunlin kv rm shop cart/bob",
		"curl -f -X PUT -d a http://127.0.0.1:8001/kv/shop/odd%FF", "curl -f -X PUT -d b http://127.0.0.1:8001/kv/shop/odd%FF")
	m.sqliteHolds(`cart/cy=figs odd\xff=a odd\xff=b`)

	kill()
	run("./dunlin kv put shop cart/dee nuts", "curl -f -X DELETE http://127.0.0.1:8001/kv/shop/odd%FF")
	kill = m.startPython(program)
	m.sqliteHolds("cart/cy=figs cart/dee=nuts")

	// No log has this delete, so only the start-over can remove the row.
	kill()
	run(`curl -f -X PUT -d '{"changes":"none"}' http://127.0.0.1:8001/buckets/shop`, "./dunlin kv rm shop cart/cy",
		`curl -f -X PUT -d '{"changes":"48h"}' http://127.0.0.1:8001/buckets/shop`)
	m.startPython(program)
	m.sqliteHolds("cart/dee=nuts")

	m.killNamed([]string{"n1"})
	run("./dunlin kv put shop cart/eve rye --url http://127.0.0.1:8002")
	m.sqliteHolds("cart/dee=nuts cart/eve=rye")
}

// startPython starts a program of the manual with the client of this checkout. The result kills it.
func (m strongManual) startPython(program string) (kill func()) {
	m.t.Helper()
	source, err := filepath.Abs(filepath.Join("..", "..", "..", "client", "python", "src"))
	if err != nil {
		m.t.Fatal(err)
	}
	cmd := exec.Command(python, "-B", "-c", m.withPorts(program))
	cmd.Dir, cmd.Env, cmd.Stderr = m.dir, []string{"PYTHONPATH=" + source}, m.t.Output()
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	kill = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	m.t.Cleanup(kill)
	return kill
}

// sqliteHolds waits until the copy has these rows.
func (m strongManual) sqliteHolds(want string) {
	m.t.Helper()
	const rows = `import sqlite3
rows = sqlite3.connect("shop.db").execute("SELECT CAST(key AS BLOB), value FROM shop ORDER BY 1, 2")
print(*(b"=".join(row).decode(errors="backslashreplace") for row in rows), end="")`
	poll.Eventually(m.t, 2*patience, "copied to SQLite", func() error {
		cmd := exec.CommandContext(m.t.Context(), python, "-c", rows)
		cmd.Dir = m.dir
		if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
			return fmt.Errorf("the copy has %q (%v), want %q", got, err, want)
		}
		return nil
	})
}
