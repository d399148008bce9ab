package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// cpuPeriod is the time in which a group gets its share, in microseconds. With the usual 100 ms, pauses would decide all latencies.
const cpuPeriod = 20_000

// cpuGroups are control groups of Linux, one for each node. The zero value has no groups, and limits nothing.
type cpuGroups struct {
	dirs     []string
	version1 bool
}

// cpuParent returns the directory for new groups, given the text of /proc/self/cgroup. In version 1 that is the group of this process.
// Version 2 allows no limits below a group that has processes.
func cpuParent(own string) (dir string, version1 bool) {
	for line := range strings.Lines(own) {
		if f := strings.SplitN(strings.TrimSpace(line), ":", 3); len(f) == 3 && slices.Contains(strings.Split(f[1], ","), "cpu") {
			return filepath.Join("/sys/fs/cgroup/cpu", f[2]), true
		}
	}
	return "/sys/fs/cgroup", false
}

// newCPUGroups makes the groups, without a limit.
func newCPUGroups() (cpuGroups, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return cpuGroups{}, err
	}
	parent, version1 := cpuParent(string(own))
	g := cpuGroups{version1: version1}
	for i := range nodes {
		dir := filepath.Join(parent, fmt.Sprintf("dunlin-bench-%d-n%d", os.Getpid(), i+1))
		if err := os.Mkdir(dir, 0o755); err != nil {
			return cpuGroups{}, errors.Join(err, g.remove())
		}
		g.dirs = append(g.dirs, dir)
	}
	if err := g.limit(0); err != nil { // the controller may be off
		return cpuGroups{}, errors.Join(err, g.remove())
	}
	return g, nil
}

// enclose makes each node of v start in its group. The nodes get the GOMAXPROCS that Go chooses under a limit of up to two processors,
// because Go would change that number with each change of the limit.
func (g cpuGroups) enclose(v *server) {
	if len(g.dirs) == 0 {
		return
	}
	plain := v.command
	v.command = func(node int, dir string) (*exec.Cmd, error) {
		cmd, err := plain(node, dir)
		if err != nil {
			return nil, err
		}
		cmd.Env = append(cmd.Environ(), "GOMAXPROCS=2")
		return inGroup(filepath.Join(g.dirs[node], "cgroup.procs"), cmd), nil
	}
}

// inGroup returns a command that enters a control group by its file procs, and then becomes cmd.
func inGroup(procs string, cmd *exec.Cmd) *exec.Cmd {
	inside := exec.Command("/bin/sh", append([]string{"-c", `echo $$ >"$0" && exec "$@"`, procs}, cmd.Args...)...)
	inside.Env = cmd.Env
	return inside
}

// limit gives each group a percentage of one processor. 0 lifts the limit.
func (g cpuGroups) limit(percent int) error {
	period, quota := strconv.Itoa(cpuPeriod), strconv.Itoa(cpuPeriod*percent/100)
	switch {
	case g.version1 && percent == 0:
		return g.write("cpu.cfs_quota_us", "-1")
	case g.version1:
		return errors.Join(g.write("cpu.cfs_period_us", period), g.write("cpu.cfs_quota_us", quota))
	case percent == 0:
		return g.write("cpu.max", "max")
	}
	return g.write("cpu.max", quota+" "+period)
}

func (g cpuGroups) write(file, text string) (err error) {
	for _, dir := range g.dirs {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644))
	}
	return err
}

// remove removes the groups. Their processes must have ended.
func (g cpuGroups) remove() (err error) {
	for _, dir := range g.dirs {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}
