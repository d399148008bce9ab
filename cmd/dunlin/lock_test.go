package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// lockTest runs dunlin lock as processes against a real node. internal/command/supervise tests signals and terminals.
type lockTest struct {
	*testing.T
	url   string
	locks *client.Bucket
}

// start runs "dunlin lock FLAGS locks KEY -- sh -c SCRIPT".
func (t lockTest) start(flags, key, script string) *process {
	t.Helper()
	return t.dunlin(append(strings.Fields("lock "+flags), "locks", key, "--", "sh", "-c", script)...)
}

func (t lockTest) dunlin(args ...string) *process {
	t.Helper()
	return launch(t.T, []string{"DUNLIN_URL=" + t.url}, args...)
}

// hold starts a command that runs until its input has a line, and exits with the number in that line.
func (t lockTest) hold(flags, key string) *process {
	t.Helper()
	p := t.start(flags, key, `echo "holds $DUNLIN_PERIOD"; read code; exit $code`)
	p.says(t.T, "holds")
	return p
}

func (t lockTest) finish(p *process, code string) {
	t.Helper()
	if _, err := p.in.Write([]byte(code + "\n")); err != nil {
		t.Fatal(err)
	}
}

func (t lockTest) ends(p *process, code int, text string) {
	t.Helper()
	if p.exits(t.T, code); !strings.Contains(p.output(), text) || text == "" && p.output() != "" {
		t.Errorf("%q printed %q, want %q", p.Args, p.output(), text)
	}
}

func (t lockTest) isFree(key string) {
	t.Helper()
	if _, err := t.locks.Holder(t.Context(), key); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("the lock %s is not free: %v", key, err)
	}
}

func TestLockCommand(t *testing.T) {
	tier.Heavy(t)
	c := testnode.Start(t, func(c *config.Config) { c.Durability = config.DurabilityFsync })
	url := c.Endpoints()[0]
	req, _ := http.NewRequest(http.MethodPut, url+"/buckets/locks?timeout=60s", strings.NewReader(`{"consistency":"strong"}`))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	for name, test := range map[string]func(lockTest){
		"exit codes":    lockTest.exitCodes,
		"signals":       lockTest.signals,
		"children":      lockTest.children,
		"end of a wait": lockTest.endOfAWait,
		"loss":          lockTest.loss,
		"pause":         lockTest.pause,
		"election":      lockTest.election,
		"once":          lockTest.once,
		"until success": lockTest.untilSuccess,
		"long job":      lockTest.longJob,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(lockTest{t, url, c.Bucket("locks")})
		})
	}
}

func (t lockTest) exitCodes() {
	t.ends(t.start("", "k", `test "$DUNLIN_FENCE" -gt 0 && exit 7`), 7, "")
	t.isFree("k")
	dir := t.TempDir()
	text := filepath.Join(dir, "text")
	if err := os.WriteFile(text, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(dir, "script")
	if err := os.WriteFile(script, []byte(`echo "without a first line: $1"`), 0o700); err != nil {
		t.Fatal(err)
	}
	t.ends(t.dunlin("lock", "locks", "k", "--", script, "runs"), 0, "without a first line: runs")
	t.hold("--holder=ann", "k")
	for _, c := range []struct {
		args, text string
		code       int
	}{
		{"--wait=0 locks k -- true", `held by "ann"`, exitNoLock},
		{"--wait=20ms locks k -- true", "--wait 20ms is over", exitNoLock},
		{"--wait=0 -E 0 locks k -- false", "held by", 0},
		{"-E 0 lokcs k -- true", "not strong", 1},
		{"locks k -- no-such-command", "not found", 127},
		{"locks k -- ./no-such-command", "no such file", 127},
		{"locks k -- " + text, "permission denied", 126},
		{"locks k -- " + dir, "directory", 126},
		{"--ttl=0 locks k -- true", "--ttl", 1},
		{"--once-per=0 locks k -- true", "--once-per", 1},
		{"--until-success locks k -- true", "needs --once-per", 1},
	} {
		t.ends(t.dunlin(strings.Fields("lock "+c.args)...), c.code, c.text)
	}
	t.ends(launch(t.T, []string{"PATH=" + dir}, "lock", "locks", "k", "--", "text"), 126, "not executable")
}

// A second signal ends other commands of dunlin at once. Here it belongs to the command.
func (t lockTest) signals() {
	p := t.start("", "signals", `trap 'echo first; trap "exit 3" TERM; echo armed' TERM; echo holds; while :; do sleep 0.05; done`)
	p.says(t.T, "holds")
	t.signal(p, syscall.SIGTERM)
	p.says(t.T, "armed")
	t.signal(p, syscall.SIGTERM)
	t.ends(p, 3, "first")
	t.isFree("signals")
}

func (t lockTest) children() {
	file := filepath.Join(t.TempDir(), "pid")
	daemon := "sleep 1000 >/dev/null 2>&1 & echo $! >" + file
	endDaemon := func() {
		text, _ := os.ReadFile(file)
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil || syscall.Kill(pid, syscall.SIGKILL) != nil {
			t.Fatalf("the daemon %q does not run", text)
		}
	}
	t.ends(t.start("", "children", daemon), 0, "")
	t.isFree("children")
	endDaemon()

	p := t.start("--wait-children", "children", daemon)
	p.says(t.T, "still run")
	t.ends(t.start("--wait=0", "children", "true"), exitNoLock, "held by")
	endDaemon()
	t.ends(p, 0, "still run")
	t.isFree("children")
}

// -E applies only if the time is over and the lock is still held.
func (t lockTest) endOfAWait() {
	t.hold("", "wait")
	t.ends(t.start("-E 9 --wait=20ms", "wait", "true"), 9, "--wait 20ms is over")
	t.ends(t.start("-E 9 --once-per=1s", "wait", "true"), 9, "is over")
	for _, flags := range []string{"", "-E 0"} {
		p := t.start(flags, "wait", "true")
		p.says(t.T, "waiting")
		t.signal(p, syscall.SIGTERM)
		t.ends(p, exitNoLock, "stopped waiting")
	}
	if !signal.Ignored(syscall.SIGINT) { // a calling script ends only if the waiter dies of the signal
		p := t.start("", "wait", "true")
		p.says(t.T, "waiting")
		t.signal(p, syscall.SIGINT)
		p.exits(t.T, -1)
	}

	node, err := url.Parse(t.url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(node)
	var down atomic.Bool // from the first read of the lock on
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		down.Store(r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/locks/wait"))
		proxy.ServeHTTP(w, r)
	}))
	defer failing.Close()
	t.url = failing.URL
	t.ends(t.start("-E 0 --wait=20ms", "wait", "true"), exitNoLock, "could not be read")
}

func (t lockTest) loss() {
	for flags, code := range map[string]int{"": exitNoLock, "-E 9 --lost-exit-code=10": 10} {
		p := t.hold("--ttl=3s "+flags, "loss")
		if _, err := t.locks.Delete(t.Context(), "loss", client.Write{}); err != nil {
			t.Fatal(err)
		}
		t.ends(p, code, "lost")
	}
}

// The command of a stopped dunlin lock has ended when the next holder starts.
func (t lockTest) pause() {
	pid := filepath.Join(t.TempDir(), "pid")
	p := t.start("--ttl=3s", "pause", "echo $$ >"+pid+"; echo holds; read line")
	p.says(t.T, "holds")
	t.signal(p, syscall.SIGSTOP)
	t.ends(t.start("", "pause", "kill -0 $(cat "+pid+") || echo alone"), 0, "alone")
	t.signal(p, syscall.SIGCONT)
	t.ends(p, exitNoLock, "lost")
}

func (t lockTest) signal(p *process, sig syscall.Signal) {
	t.Helper()
	if err := p.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
}

func (t lockTest) election() {
	t.ends(t.dunlin("holder", "locks", "leader"), exitLockFree, "free")
	t.ends(t.dunlin("holder", "lokcs", "leader"), 1, "not strong")
	t.ends(t.dunlin("holder", "--watch", "lokcs", "leader"), 1, "not strong")
	watch := t.dunlin("holder", "--watch", "-o", "json", "locks", "leader")
	watch.says(t.T, "null\n")
	first := t.hold("--holder=ann", "leader")
	watch.says(t.T, `{"name":"ann","fence":`)
	t.ends(t.dunlin("holder", "locks", "leader"), 0, "ann\n")
	second := t.start("--holder=b\x1bob", "leader", "read line")
	second.says(t.T, "waiting")
	t.finish(first, "0")
	watch.says(t.T, `{"name":"b\u001bob","fence":`)
	t.ends(t.dunlin("holder", "locks", "leader"), 0, `"b\x1bob"`)
}

// yearly is a period that no test outlasts.
const yearly = "--once-per=8760h "

func (t lockTest) once() {
	var machines []*process
	for range 4 {
		machines = append(machines, t.start(yearly+"-E 9", "once", "echo holds; read code; exit $code"))
	}
	var winner *process
	poll.Eventually(t.T, patience, "a run", func() bool {
		for _, p := range machines {
			if p.output() != "" {
				winner = p
			}
		}
		return winner != nil
	})
	for _, p := range machines {
		if p != winner { // it ends while the job still runs
			t.ends(p, 9, "")
		}
	}
	t.finish(winner, "3")
	t.ends(winner, 3, "holds")
	t.ends(t.start(yearly, "once", "echo again"), 0, "")
	t.isFree("once")
}

func (t lockTest) untilSuccess() {
	const flags = yearly + "--until-success --ttl=3s"
	failing := t.hold(flags, "retry")
	t.finish(failing, "3")
	t.ends(failing, 3, "holds 20")
	t.signal(t.hold(flags, "retry"), syscall.SIGKILL)
	succeeding, late := t.hold(flags, "retry"), t.start(flags, "retry", "echo again")
	t.finish(succeeding, "0")
	t.ends(succeeding, 0, "holds")
	t.ends(late, 0, "")
}

func (t lockTest) longJob() {
	earlier := t.hold("", "long")
	t.ends(t.start("--once-per=1s", "long", "echo ran"), exitNoLock, "is over")
	next := t.start(yearly, "long", "echo ran")
	t.finish(earlier, "0")
	t.ends(next, 0, "ran")
}

func TestPeriodsAreAlignedToUTC(t *testing.T) {
	for _, c := range []struct {
		now    string
		length time.Duration
		mark   string
	}{
		{"2026-03-04T03:00:00Z", time.Hour, "k@2026-03-04T03:00:00Z"},
		{"2026-03-04T03:59:59Z", time.Hour, "k@2026-03-04T03:00:00Z"},
		{"2026-03-04T01:00:00+02:00", 24 * time.Hour, "k@2026-03-03T00:00:00Z"},
		{"2026-03-04T03:00:00Z", 168 * time.Hour, "k@2026-03-02T00:00:00Z"}, // a Monday
	} {
		now, err := time.Parse(time.RFC3339, c.now)
		if got := periodAt(now, c.length, "k").mark; err != nil || got != c.mark {
			t.Errorf("%s at %s: %s, %v", c.length, c.now, got, err)
		}
	}
}
