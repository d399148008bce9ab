package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
)

// jobRounds are the columns of the table, each with the nodes that run.
var jobRounds = []struct {
	name string
	up   []string
}{
	{"once", []string{"n1", "n2", "n3"}},
	{"again", []string{"n1", "n2", "n3"}},
	{"down", []string{"n1", "n2"}},
	{"alone", []string{"n1"}},
}

// TestReleasedJobs runs everyday command lines with earlier releases and with this source, and compares the results.
// Each program is both the command and the nodes.
func TestReleasedJobs(t *testing.T) {
	heavy(t)
	need(t, "curl", errors.Join(installed("curl"), installed("jq")))
	need(t, "netns", exec.Command("unshare", "--net", "ip", "link").Run())
	accepted := readExceptions(t)
	programs := map[string]string{thisSource: binary, released: release(t, released)}
	oldest := released
	for _, e := range accepted {
		for _, commit := range e.releases {
			programs[commit] = release(t, commit)
			if !since(oldest, commit) {
				oldest = commit
			}
		}
	}

	log := &jobLog{results: map[cell]string{}}
	var running sync.WaitGroup
	for name, program := range programs {
		running.Go(func() {
			t.Run(name+"/fresh", func(t *testing.T) { newJobCluster(t, program, newFormat(name), freshJobs).runRounds(name, log) })
			t.Run(name+"/upgraded", func(t *testing.T) {
				c := newJobCluster(t, programs[oldest], newFormat(oldest), upgradedJobs)
				c.use(program)
				c.runRounds(name, log)
			})
		})
	}
	running.Wait()
	if t.Failed() {
		return
	}
	for _, j := range forEachKind(slices.Concat(freshJobs, upgradedJobs)) {
		succeeds := func(name string) bool { return strings.HasPrefix(log.results[cell{name, j.name, "once"}], "exit 0") }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(programs)), succeeds) {
			t.Errorf("%s fails with every program, so it compares nothing", j.name)
		}
	}
	for _, complaint := range compareCells(log.results, accepted) {
		t.Errorf("\n%s", complaint)
	}
	t.Logf("compared %d results of each of %d programs", len(log.results)/len(programs), len(programs))
}

// jobLog collects the results of all clusters.
type jobLog struct {
	mu      sync.Mutex
	results map[cell]string
}

func (l *jobLog) add(c cell, result string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results[c] = result
}

// forEachKind returns jobs that have exactly one kind.
func forEachKind(jobs []job) (all []job) {
	for _, j := range jobs {
		kinds := strings.Fields(cmp.Or(j.kinds, "plain"))
		for _, kind := range kinds {
			one := j
			if one.kinds = kind; len(kinds) > 1 {
				one.name += "/" + kind
			}
			all = append(all, one)
		}
	}
	return all
}

func (j job) bucket() string { return strings.ReplaceAll(j.name, "/", ".") }

func (j job) copyBucket() string { return j.bucket() + ".copy" }

// jobCluster is three nodes that some jobs share. The jobs take turns, and ask n1.
type jobCluster struct {
	*flock
	jobs []job
	dir  string // has a directory for each job
	bin  string // has the program, as dunlin
}

// newJobCluster starts the nodes in directories of the given format, and runs the setup of each job.
func newJobCluster(t *testing.T, program string, format int, jobs []job) *jobCluster {
	c := &jobCluster{flock: newFlock(t, 3), jobs: forEachKind(jobs), dir: t.TempDir()}
	for i, p := range c.nodes {
		// The ids decide which keys of a bucket with n=2 lose a replica with n3. So all programs get the same ids.
		marker := fmt.Sprintf(`{"format":%d,"node":"%032x","cluster":"e2e","created":"2026-01-01T00:00:00Z"}`, format, 0x81+i)
		if err := os.Mkdir(p.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		overwrite(t, filepath.Join(p.dir, "dunlin.json"), marker)
		p.env = append(p.env, "DUNLIN_SECRET="+upgradeSecret, "DUNLIN_PARTITIONS=16", "DUNLIN_TRUSTED_HOSTS=private") // as with Compose
	}
	c.use(program)
	for _, j := range c.jobs {
		if err := os.Mkdir(filepath.Join(c.dir, j.bucket()), 0o755); err != nil {
			t.Fatal(err)
		}
		kind, known := bucketKinds[j.kinds]
		if !known {
			t.Fatalf("%s: there is no kind %s", j.name, j.kinds)
		}
		if kind.properties != "" {
			setEverywhere(t, c.nodes, j.bucket(), kind.properties)
		}
	}
	for _, j := range c.jobs {
		c.prepare(j, j.setup)
	}
	return c
}

// use starts or restarts the nodes with a program, and gives the jobs that program.
func (c *jobCluster) use(program string) {
	c.bin = c.t.TempDir()
	if err := os.Symlink(program, filepath.Join(c.bin, "dunlin")); err != nil {
		c.t.Fatal(err)
	}
	c.stop(c.nodes)
	for _, p := range c.nodes {
		if p.program = program; program != release(c.t, thirdRelease) { // the compose files of 0.3 lack this setting
			p.env = append(p.env, "DUNLIN_LOOPBACK_HOSTS=on")
		}
	}
	c.start(c.nodes...)
	c.ready(c.nodes...)
}

func (c *jobCluster) stop(nodes []*process) {
	for _, p := range nodes {
		if p.Process != nil {
			c.signal(p, syscall.SIGTERM)
		}
	}
}

func (c *jobCluster) runRounds(release string, log *jobLog) {
	for i, round := range jobRounds {
		jobs := slices.DeleteFunc(slices.Clone(c.jobs), func(j job) bool { return len(round.up) == 1 && !j.alone })
		if i > 0 {
			for _, j := range jobs {
				c.prepare(j, cmp.Or(j.meanwhile, "application"))
			}
		}
		c.stop(c.nodes[len(round.up):])
		judged(c.t, c.nodes[:len(round.up)], round.up...)
		var backups sync.WaitGroup // each may wait half a minute for a member, so they wait together
		for _, j := range jobs {
			record := func() { log.add(cell{release, j.name, round.name}, c.result(j, round.name)) }
			if strings.HasPrefix(j.name, "backup") {
				backups.Go(record)
				continue
			}
			backups.Wait()
			record()
		}
		backups.Wait()
	}
}

// prepare runs a script that must succeed.
func (c *jobCluster) prepare(j job, script string) {
	if code, out := c.shell(j, "", script); code != 0 {
		c.t.Fatalf("%s: %s: exit code %d\n%s", j.name, script, code, out)
	}
}

// result runs a job, and describes its result in one line.
func (c *jobCluster) result(j job, round string) string {
	seen := filepath.Join(c.dir, j.bucket(), "seen")
	overwrite(c.t, seen, "")
	code, out := c.shell(j, round, j.run)
	result := fmt.Sprint("exit ", code)
	add := func(label string, words []string) {
		if len(words) > 0 {
			result += "; " + label + " " + strings.Join(words, " ")
		}
	}
	add("seen", strings.Fields(fileText(c.t, seen)))
	if code == 0 || !j.midway {
		add("data", c.data(j.bucket()))
	}
	add("copy", c.data(j.copyBucket()))
	c.t.Logf("%s %s: %s\n%.600s", j.name, round, result, out)
	return result
}

// shell runs a script of a job, and returns its exit code and its stderr.
func (c *jobCluster) shell(j job, round, script string) (int, string) {
	testdata, err := filepath.Abs("testdata/released")
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-c", `. "$TESTDATA/prelude.sh"`+"\n"+script)
	cmd.Dir, cmd.Stderr = filepath.Join(c.dir, j.bucket()), &stderr
	cmd.Env = []string{
		"PATH=" + c.bin + ":" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "DUNLIN_URL=" + c.nodes[0].url(""), "DUNLIN_SECRET=" + upgradeSecret,
		"TESTDATA=" + testdata, "B=" + j.bucket(), "COPY=" + j.copyBucket(), "FORMAT=" + bucketKinds[j.kinds].format, "ROUND=" + round,
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		c.t.Fatalf("%s %s did not start, or did not end: %v\n%s", j.name, round, err, &stderr)
	}
	return cmd.ProcessState.ExitCode(), stderr.String()
}

// data returns each key of a bucket with its values. It reads as many replicas as it can, so that it also sees a write with w=1.
func (c *jobCluster) data(bucket string) (keys []string) {
	var listing answer
	for _, r := range []string{"&r=all", "&r=2", "&r=1", ""} { // a strong bucket may refuse each r
		if listing = send(c.t, "GET", c.nodes[0].url("/kv/"+bucket+"?values=true"+r), ""); listing.status == 200 {
			break
		}
	}
	if listing.status != 200 {
		c.t.Fatalf("listing %s: %s", bucket, listing.body)
	}
	var page struct{ Keys []client.Entry }
	decode(c.t, listing.body, &page)
	for _, e := range page.Keys {
		var values []string
		for _, v := range bulk.LiveValues(e) {
			value := string(v.Bytes)
			if !v.Expires.IsZero() {
				value += "(expires)"
			}
			values = append(values, value)
		}
		slices.Sort(values)
		keys = append(keys, e.Key+"="+strings.Join(values, "|"))
	}
	return keys
}
