package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// outputAfter calls event after the first line of r, and returns the rest once all writers have ended.
func outputAfter(t *testing.T, r io.Reader, event func()) string {
	t.Helper()
	lines := bufio.NewReader(r)
	if _, err := lines.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	event()
	rest, err := io.ReadAll(lines)
	if err != nil {
		t.Fatal(err)
	}
	return string(rest)
}

func TestLockCommand(t *testing.T) {
	if url := os.Getenv("TEST_LOCK_URL"); url != "" { // this is the process that the test kills
		args := []string{"lock", "--url", url, "--ttl=3s", "locks", "doomed", "--", "sh", "-c", `(echo; sleep 20; echo survived); true`}
		run(t.Context(), args, &streams{in: strings.NewReader(""), out: os.Stdout, err: os.Stderr})
		return
	}
	c := testnode.Start(t, func(c *config.Config) { c.Durability = config.DurabilityFsync })
	url, locks := c.Endpoints()[0], c.Bucket("locks")
	req, _ := http.NewRequest(http.MethodPut, url+"/buckets/locks?timeout=60s", strings.NewReader(`{"consistency":"strong"}`))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	lock := func(ctx context.Context, out io.Writer, args ...string) (code int, stderr string) {
		var errs strings.Builder
		code = run(ctx, append([]string{"lock", "--url", url}, args...), &streams{in: strings.NewReader("input"), out: out, err: &errs})
		return code, errs.String()
	}
	// running starts a script under the lock, and returns when the script has printed a line.
	running := func(ctx context.Context, script string) (ended <-chan string) {
		r, w := io.Pipe()
		result := make(chan string, 1)
		go func() {
			code, stderr := lock(ctx, w, "--ttl=3s", "locks", "k", "--", "sh", "-c", script)
			w.Close()
			result <- fmt.Sprint(code, " ", stderr)
		}()
		if _, err := bufio.NewReader(r).ReadString('\n'); err != nil {
			t.Fatal(<-result)
		}
		return result
	}
	free := func(when string) {
		t.Helper()
		if _, err := locks.Get(t.Context(), "k", client.Read{}); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("the lock %s: %v", when, err)
		}
	}

	var out strings.Builder
	if code, stderr := lock(t.Context(), &out, "locks", "k", "--", "sh", "-c", `cat; test "$DUNLIN_FENCE" -gt 0 && exit 7`); code != 7 || out.String() != "input" || stderr != "" {
		t.Errorf("exit code %d, output %q, %s", code, out.String(), stderr)
	}
	free("after the command")

	ctx, interrupt := context.WithCancel(t.Context())
	ended := running(ctx, `trap "exit 3" TERM; echo; while :; do sleep 0.05; done 2>/dev/null`)
	for _, c := range []struct {
		args, text string
		code       int
	}{
		{"--wait=0 locks k -- true", "held by", exitNoLock},
		{"--wait=20ms locks k -- true", "--wait 20ms is over", exitNoLock},
		{"lokcs k -- true", "not strong", 1},
		{"locks k -- no-such-command", "not found", 127},
		{"--ttl=0 locks k -- true", "--ttl", 1},
	} {
		if code, stderr := lock(t.Context(), io.Discard, strings.Fields(c.args)...); code != c.code || !strings.Contains(stderr, c.text) {
			t.Errorf("%s: exit code %d, %s", c.args, code, stderr)
		}
	}
	interrupt()
	if got := <-ended; got != "3 " {
		t.Errorf("after an interrupt: %s", got)
	}
	free("after an interrupt")

	// The shell ends at once, and its child ignores the signal. The child must not outlive the lock.
	ctx, interrupt = context.WithCancel(t.Context())
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	go func() {
		defer w.Close()
		lock(ctx, w, "--ttl=3s", "locks", "k", "--", "sh", "-c", `exec 2>&-; (trap "" TERM; echo; sleep 20; echo survived); true`)
	}()
	if rest := outputAfter(t, r, interrupt); rest != "" {
		t.Errorf("after an interrupt, a child has %s", rest)
	}

	doomed := exec.Command(os.Args[0], "-test.run=^TestLockCommand$")
	doomed.Env = append(os.Environ(), "TEST_LOCK_URL="+url)
	output, err := doomed.StdoutPipe()
	if err := errors.Join(err, doomed.Start()); err != nil {
		t.Fatal(err)
	}
	kill := func() { // after a renewal, when the start of the command is surely complete
		if o, err := locks.Get(t.Context(), "doomed", client.Read{}); err == nil {
			_, _ = locks.Get(t.Context(), "doomed", client.Read{IfNoneMatch: o.ETag, Wait: time.Minute})
		}
		_ = doomed.Process.Kill() // the output shows whether it has worked
	}
	if rest := outputAfter(t, output, kill); rest != "" {
		t.Errorf("after a kill of dunlin lock, a child has %s", rest)
	}
	_ = doomed.Wait() // it was killed

	ended = running(t.Context(), `trap "" TERM; echo; sleep 600; true`) // the child keeps the output open until it is killed, too
	if _, err := locks.Delete(t.Context(), "k", client.Write{}); err != nil {
		t.Fatal(err)
	}
	if got := <-ended; !strings.HasPrefix(got, "75 ") || !strings.Contains(got, "lost") {
		t.Errorf("after the loss of the lock: %s", got)
	}
}
