package supervise

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// TestMain lets the test binary play two programs. "supervised COMMAND…" calls Run. "listener" prints the signals that it gets.
func TestMain(m *testing.M) {
	_ = os.Setenv("GORACE", "atexit_sleep_ms=0")
	switch filepath.Base(os.Args[0]) {
	case "supervised":
		os.Exit(supervised(os.Args[1:]))
	case "listener":
		listen()
	}
	os.Exit(m.Run())
}

// fileLease lasts $LEASE beyond each look at it, or an hour. It is lost when the file "lost" appears.
type fileLease struct {
	ctx  context.Context
	term time.Duration
}

func (l fileLease) Deadline() time.Time      { return time.Now().Add(l.term) }
func (l fileLease) Context() context.Context { return l.ctx }

func supervised(args []string) int {
	ctx, lose := context.WithCancel(context.Background())
	go func() {
		defer lose()
		for tick := time.Tick(5 * time.Millisecond); ; <-tick {
			if _, err := os.Stat("lost"); err == nil {
				return
			}
		}
	}()
	term, err := time.ParseDuration(os.Getenv("LEASE"))
	if err != nil {
		term = time.Hour
	}
	grace, err := time.ParseDuration(os.Getenv("GRACE"))
	if err != nil {
		grace = 50 * time.Millisecond
	}
	path, _ := exec.LookPath(args[0])
	c := Command{
		Path: path, Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Grace: grace,
		WaitChildren: os.Getenv("WAIT") != "", OnLinger: func(pids []int) { fmt.Println("lingering", len(pids)) },
	}
	result, err := c.Run(context.Background(), fileLease{ctx, term})
	fmt.Fprintf(os.Stderr, "result %v %v\n", result, err)
	if result.CtrlC {
		Interrupt()
	}
	return result.Code
}

// listen ends at SIGUSR2.
func listen() {
	got := make(chan os.Signal, 16)
	signal.Notify(got, passedOn...)
	fmt.Printf("pids %d %d.\n", os.Getpid(), os.Getppid())
	for n := 1; ; n++ {
		sig := <-got
		if fmt.Printf("signal %d is %d.\n", n, sig); sig == syscall.SIGUSR2 {
			os.Exit(0)
		}
	}
}

// job is a process under test, in a session and a directory of its own.
type job struct {
	*exec.Cmd
	t    *testing.T
	mu   sync.Mutex
	text bytes.Buffer
	read int // how much of text expect has passed
}

func newJob(t *testing.T, args ...string) *job {
	t.Helper()
	self, err := os.Executable()
	dir := t.TempDir()
	if err := errors.Join(err, os.Symlink(self, dir+"/supervised"), os.Symlink(self, dir+"/listener")); err != nil {
		t.Fatal(err)
	}
	j := &job{Cmd: exec.Command(args[0], args[1:]...), t: t}
	j.Dir, j.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	j.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the output of %q:\n%s", args, j.output())
		}
		if j.Process != nil && j.ProcessState == nil {
			signalAll(descendants(listProcesses(), j.Process.Pid, 0), syscall.SIGKILL)
			_ = j.Process.Kill()
			_ = j.Wait()
		}
	})
	return j
}

// start runs a shell's command line without a terminal. The line should begin with exec.
func start(t *testing.T, line string, files ...string) *job {
	t.Helper()
	j := newJob(t, "sh", "-c", line)
	j.write(files...)
	r, w, err := os.Pipe()
	j.Stdout, j.Stderr = w, w
	if err := errors.Join(err, j.Start(), w.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	go io.Copy(j, r)
	return j
}

// write makes files from pairs of name and content.
func (j *job) write(files ...string) {
	j.t.Helper()
	for i := 0; i < len(files); i += 2 {
		if err := os.WriteFile(filepath.Join(j.Dir, files[i]), []byte(files[i+1]), 0o700); err != nil {
			j.t.Fatal(err)
		}
	}
}

func (j *job) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(b)
}

func (j *job) output() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// expect waits for new output that matches a pattern, and returns the numbers in its groups.
func (j *job) expect(pattern string) (numbers []int) {
	j.t.Helper()
	re := regexp.MustCompile(pattern)
	poll.Eventually(j.t, time.Minute, pattern, func() bool { return re.MatchString(j.output()[j.read:]) })
	text := j.output()[j.read:]
	for _, group := range re.FindStringSubmatch(text)[1:] {
		n, _ := strconv.Atoi(group)
		numbers = append(numbers, n)
	}
	j.read += re.FindStringIndex(text)[1]
	return numbers
}

func (j *job) kill(pid int, sig syscall.Signal) {
	j.t.Helper()
	if err := syscall.Kill(pid, sig); err != nil {
		j.t.Fatal(err)
	}
}

func inspect(pid int) (p process, exists bool) {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return parseStat(pid, stat)
}

func runs(pid int) bool {
	p, exists := inspect(pid)
	return exists && !p.zombie
}

// stubborn is a command whose processes ignore all that they can. One child is in the command's group, one in a group of its own,
// and one is an orphan in a session of its own.
const stubborn = `trap "" TERM HUP INT QUIT
sleep 100 & a=$!
bash -c 'set -m; sleep 100 & echo $! >b' </dev/null
sh -c 'setsid sleep 100 & echo $! >c'
echo "pids $PPID $$ $a $(cat b) $(cat c)."; wait`

const stubbornPids = `pids (\d+) (\d+) (\d+) (\d+) (\d+)\.`

func TestNoProcessOutlastsTheLease(t *testing.T) {
	for name, c := range map[string]struct {
		env    string
		event  func(j *job, guard, command int)
		result string // empty: the caller cannot report
	}{
		"the lease is lost":                        {"", func(j *job, _, _ int) { j.write("lost", "") }, "{137 true false} <nil>"},
		"the caller is killed":                     {"", func(j *job, _, _ int) { j.kill(j.Process.Pid, syscall.SIGKILL) }, ""},
		"its group is killed":                      {"", func(j *job, _, _ int) { j.kill(-j.Process.Pid, syscall.SIGKILL) }, ""},
		"its group is stopped":                     {"LEASE=3s", func(j *job, _, _ int) { j.kill(-j.Process.Pid, syscall.SIGSTOP) }, ""},
		"the guard is killed":                      {"", func(j *job, guard, _ int) { j.kill(guard, syscall.SIGKILL) }, "guard has died"},
		"the command is killed":                    {"", func(j *job, _, command int) { j.kill(command, syscall.SIGKILL) }, "{137 false false} <nil>"},
		"the command is killed, with WaitChildren": {"WAIT=1", func(j *job, _, command int) { j.kill(command, syscall.SIGKILL) }, "{137 false false} <nil>"},
		"the lease is lost, with WaitChildren":     {"WAIT=1", func(j *job, _, _ int) { j.write("lost", "") }, "{137 true false} <nil>"},
		"the guard is stopped": {"", func(j *job, guard, _ int) {
			j.kill(guard, syscall.SIGSTOP)
			j.write("lost", "")
		}, "{137 true false} <nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := start(t, "exec env "+c.env+" supervised sh job", "job", stubborn)
			pids := j.expect(stubbornPids)
			poll.Eventually(j.t, time.Minute, "the guard's own session", func() bool {
				p, _ := inspect(pids[0])
				return p.group == pids[0]
			})
			c.event(j, pids[0], pids[1])
			if c.result != "" {
				j.expect(regexp.QuoteMeta(c.result))
			}
			for _, pid := range pids {
				if c.result != "" && runs(pid) {
					t.Errorf("process %d of %v runs after Run", pid, pids)
				}
				poll.Eventually(j.t, time.Minute, "the end of all processes", func() bool { return !runs(pid) })
			}
		})
	}
}

func TestALostLeaseLetsEveryProcessCleanUp(t *testing.T) {
	t.Parallel()
	j := start(t, `GRACE=1h exec supervised sh -c 'setsid sh job; true'`, "job", `trap "echo cleaned; exit" TERM; echo ready; while :; do sleep 0.05; done`)
	j.expect("ready")
	j.write("lost", "")
	j.expect(`(?s)cleaned.*result {143 true false} <nil>`)
}

func TestSignalsArriveOnceAndUnchanged(t *testing.T) {
	t.Parallel()
	j := start(t, "exec supervised listener")
	j.expect("pids")
	n := 0
	for _, target := range []int{j.Process.Pid, -j.Process.Pid} {
		for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1} {
			j.kill(target, sig)
			n++
			j.expect(fmt.Sprintf(`signal %d is %d\.`, n, sig))
		}
	}
	j.kill(j.Process.Pid, syscall.SIGUSR2)
	j.expect(fmt.Sprintf(`signal %d is %d\.\s+result {0 false false} <nil>`, n+1, syscall.SIGUSR2))
}

func TestTheCommandInheritsDescriptorsAndIgnoredSignals(t *testing.T) {
	t.Parallel()
	j := start(t, `trap "" HUP; exec 3<three; ls /proc/self/fd >without; exec supervised sh job`,
		"three", "inherited\n", "job", "kill -HUP $$; cat <&3; ls /proc/self/fd | diff - without; exit 7")
	j.expect(`^inherited\s+result {7 false false} <nil>`)
}

func TestChildrenThatOutliveTheCommand(t *testing.T) {
	const script = `setsid sleep 100 & echo "pid $!."`
	t.Run("may be waited for", func(t *testing.T) {
		t.Parallel()
		j := start(t, "WAIT=1 exec supervised sh job", "job", script)
		j.kill(j.expect(`pid (\d+)\.\s+lingering 1`)[0], syscall.SIGKILL)
		j.expect(`result {0 false false} <nil>`)
	})
	t.Run("end after SIGTERM", func(t *testing.T) {
		t.Parallel()
		j := start(t, "WAIT=1 exec supervised sh job", "job", script)
		child := j.expect(`pid (\d+)\.\s+lingering 1`)[0]
		j.kill(j.Process.Pid, syscall.SIGTERM)
		if j.expect("result"); runs(child) {
			t.Error("the child runs")
		}
	})
	t.Run("are left by default", func(t *testing.T) {
		t.Parallel()
		j := start(t, "exec supervised sh job", "job", script)
		child := j.expect(`pid (\d+)\.\s+result {0 false false} <nil>`)[0]
		if !runs(child) {
			t.Fatal("the child has ended")
		}
		j.kill(child, syscall.SIGKILL)
	})
}

// exitsAtASignal is a command that exits with 0 at a signal, and has a child that no signal for the job reaches.
const exitsAtASignal = `trap "exit 0" TERM HUP QUIT; setsid sh -c 'echo "pids $1 $$."; exec sleep 100' sh $PPID & wait`

func TestChildrenEndIfTheCommandExitsAfterASignal(t *testing.T) {
	t.Parallel()
	for _, env := range []string{"WAIT=", "WAIT=1"} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
			j := start(t, env+" exec supervised sh job", "job", exitsAtASignal)
			child := j.expect(`pids \d+ (\d+)\.`)[0]
			j.kill(j.Process.Pid, sig)
			if j.expect(`result {0 false false} <nil>`); runs(child) {
				t.Errorf("%s, %v: the child runs", env, sig)
			}
		}
	}
}

func TestACommandThatDoesNotStart(t *testing.T) {
	t.Parallel()
	start(t, "LEASE=-1s exec supervised echo ran").expect("^result {0 false false} " + ErrExpired.Error())
	start(t, "exec supervised ./job", "job", "\x00").expect("exec ./job: exec format error")
}

func FuzzParseStat(f *testing.F) {
	f.Add("sh")
	f.Add("a) Z 1 1 (\n")
	f.Fuzz(func(t *testing.T, name string) {
		parseStat(1, []byte(name)) // must not panic
		stat := strings.Replace("7 (NAME) S 5 6 6 0 -1\n", "NAME", name, 1)
		if p, ok := parseStat(7, []byte(stat)); !ok || p != (process{pid: 7, parent: 5, group: 6}) {
			t.Errorf("%q: %+v", stat, p)
		}
	})
}
