package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A directory of release 0.4 can go back to that release until the operator switches it to format 3. Then nodes of both formats and of
// both programs hold equal data, and a program that must not use the directory refuses it without harm.
func TestUpgradeToFormat3AndGoingBack(t *testing.T) {
	heavy(t)
	older := release(t, fourthRelease)
	f := newFlock(t, 3)
	for _, p := range f.nodes {
		p.program = older
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	values := map[string]string{}
	// writeAndCheck overwrites some keys and adds others, with values that format 3 stores in each of its ways.
	writeAndCheck := func(step string) {
		t.Helper()
		kinds := []string{step, noise(step, 300), noise(step, 3000), strings.Repeat(step, 3000), strings.Repeat(noise(step, 900), 99)}
		for i, value := range kinds {
			for _, key := range []string{fmt.Sprint("changed", i), fmt.Sprint(step, i)} {
				want(t, 204, "PUT", f.nodes[i%3].url("/kv/b/"+key+"?w=all&replace=true"), value)
				values[key] = value
			}
		}
		settled(t, f, time.Minute)
		for key, value := range values {
			for _, p := range f.nodes {
				if got := want(t, 200, "GET", p.url("/kv/b/"+key+"?r=1"), "").body; got != value {
					t.Fatalf("%s: %s has another value of %s", step, p.name, key)
				}
			}
		}
	}
	restart := func(p *process, program string, format int) {
		t.Helper()
		if p.Process != nil {
			f.signal(p, syscall.SIGKILL)
		}
		p.program = program
		f.start(p)
		f.ready(f.nodes...)
		judged(t, f.nodes, "n1", "n2", "n3")
		if got := formatOf(t, p); got != format {
			t.Fatalf("%s has format %d, want %d", p.name, got, format)
		}
	}
	refuses := func(p *process, program, words string, env ...string) {
		t.Helper()
		q := *p
		q.program, q.env, q.log = program, slices.Concat(p.env, env), t.TempDir()+"/log"
		f.start(&q)
		select {
		case <-q.Done():
		case <-time.After(time.Minute):
			f.signal(&q, syscall.SIGKILL)
			t.Fatalf("%s has started", p.name)
		}
		if q.State().ExitCode() != 1 || !strings.Contains(q.Words(), words) {
			t.Errorf("%s, want %q", q.Words(), words)
		}
	}
	switched, kept := f.nodes[0], f.nodes[1]
	writeAndCheck("released")
	restart(switched, binary, 2)
	restart(kept, binary, 2)
	writeAndCheck("upgraded")

	settings := switched.env
	switched.env = append(slices.Clone(settings), "DUNLIN_DATA_FORMAT=3")
	restart(switched, binary, 3)
	writeAndCheck("switched")
	restart(kept, older, 2)
	writeAndCheck("back")

	switched.env = settings
	f.signal(switched, syscall.SIGKILL)
	refuses(switched, older, "has format 3")
	refuses(switched, binary, "--data-format (DUNLIN_DATA_FORMAT)", "DUNLIN_DATA_FORMAT=2")
	restart(switched, binary, 3)
	writeAndCheck("refused")
}
