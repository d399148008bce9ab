package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Every line of a JSON log can be read by programs: it names its node once, and holds no list of bytes and no bare
// nanoseconds.
func TestLogsInJSON(t *testing.T) {
	t.Parallel()
	f := newFlock(t, 2)
	for _, p := range f.nodes {
		p.env = append(p.env, "DUNLIN_LOG_FORMAT=json", "DUNLIN_LOG_LEVEL=debug", "DUNLIN_ODD=1")
	}
	n1, n2 := f.nodes[0], f.nodes[1]
	// SIGKILL can end a write at a page boundary. In a shared file, a line of n1 would then continue half a line of n2.
	n2.log = n2.dir + ".log"
	f.start(n1, n2)
	f.ready(n1, n2)
	f.signal(n2, syscall.SIGKILL)
	poll.Eventually(t, 60*time.Second, "n1 complains about its peer", func() error {
		if log, err := os.ReadFile(f.log.Name()); err != nil || !bytes.Contains(log, []byte(`"peer":"`)) {
			return errors.Join(err, errors.New("it does not"))
		}
		return nil
	})
	f.signal(n1, syscall.SIGTERM)
	n1.env = append(n1.env, "DUNLIN_CLUSTER=another") // its directory belongs to e2e
	code, _, stderr := run(t, n1.env, "serve")
	if code != 1 {
		t.Errorf("exit code %d", code)
	}
	killed, err := os.ReadFile(n2.log)
	if err != nil {
		t.Fatal(err)
	}
	killed = killed[:bytes.LastIndexByte(killed, '\n')+1] // only the lines that n2 has finished
	text := string(killed) + f.text() + stderr
	for _, want := range []string{`"node":"n2"`, `"took":"`, "DUNLIN_ODD", "--cluster (DUNLIN_CLUSTER)"} {
		if !strings.Contains(text, want) {
			t.Errorf("no line has %q", want)
		}
	}
	for line := range strings.Lines(text) {
		if err := readable(line); err != nil {
			t.Errorf("%v: %s", err, line)
		}
	}
}

// readable checks one line of a log.
func readable(line string) error {
	d := json.NewDecoder(strings.NewReader(line))
	if start, err := d.Token(); err != nil || start != json.Delim('{') {
		return fmt.Errorf("no JSON object: %v", err)
	}
	seen := map[string]json.RawMessage{}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		key := name.(string)
		if seen[key] != nil {
			return fmt.Errorf("%s is there twice", key)
		}
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return err
		}
		var bytes []int
		if value[0] == '[' && json.Unmarshal(value, &bytes) == nil {
			return fmt.Errorf("%s is a list of numbers", key)
		}
		seen[key] = value
	}
	if node := string(seen["node"]); node != `"n1"` && node != `"n2"` {
		return fmt.Errorf("it names the node %s", node)
	}
	for _, duration := range []string{"took", "timeout"} {
		if value := seen[duration]; value != nil && value[0] != '"' {
			return fmt.Errorf("%s has no unit", duration)
		}
	}
	return nil
}
