package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// nodes is the size of a cluster that does not say another.
const nodes = 3

// server is one of those that are measured.
type server struct {
	name    string
	version string // one line with version and settings that matter
	command func(node int, dir string) (*exec.Cmd, error)
	ready   func(ctx context.Context) error // tried until it succeeds
	loads   []load
	urls    []string // of its nodes, if it speaks HTTP

	// Of Dunlin only:
	size     int // processes; 0: nodes
	program  string
	target   loadgen.HTTPTarget
	profiles []string       // addresses where their profiles are served, if they are
	others   loadgen.Dialer // clients that leave the last node out
}

// load is one load on a server.
type load struct {
	name string
	mix  loadgen.Mix
	open bool
	dial loadgen.Dialer
	dist string // "": uniform
}

// Names of the loads: what is compared with what.
const (
	loadPut    = "PUT"
	loadGet    = "GET, newest"
	loadGetOne = "GET, one replica"
	loadMix    = "PUT and GET, zipfian"
	loadOpen   = "PUT and GET, open loop"
)

// loadNames are in the order of measurement.
var loadNames = []string{loadPut, loadGet, loadGetOne, loadMix, loadOpen}

// loads of a server by how it writes and reads; a nil dialer leaves one out.
func loadsOf(s settings, put, newest, one loadgen.Dialer) []load {
	read := newest
	if read == nil {
		read = one
	}
	half := loadgen.Mix{loadgen.Put: 1, loadgen.Get: 1}
	out := []load{{name: loadPut, mix: loadgen.Mix{loadgen.Put: 1}, dial: put}}
	if newest != nil {
		out = append(out, load{name: loadGet, mix: loadgen.Mix{loadgen.Get: 1}, dial: newest})
	}
	if one != nil {
		out = append(out, load{name: loadGetOne, mix: loadgen.Mix{loadgen.Get: 1}, dial: one})
	}
	out = append(out, load{name: loadMix, mix: half, dial: read, dist: loadgen.Zipfian})
	if s.Rate > 0 {
		out = append(out, load{name: loadOpen, mix: half, open: true, dial: read})
	}
	return out
}

// startTime bounds how long a cluster may take to be ready.
const startTime = 60 * time.Second

// stopTime is how long a process may take to end after SIGTERM.
const stopTime = 30 * time.Second

// cluster is a server's processes.
type cluster struct{ nodes []*fleet.Node }

// startCluster starts the processes and waits until they serve.
func startCluster(ctx context.Context, v *server, dir string) (*cluster, error) {
	c := &cluster{}
	fail := func(err error) (*cluster, error) { return nil, errors.Join(err, c.stop()) }
	for i := range cmp.Or(v.size, nodes) {
		if err := c.launch(v, dir, i); err != nil {
			return fail(err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for {
		err := v.ready(ctx)
		if err == nil {
			return c, nil
		}
		if gone := c.gone(); gone != nil {
			return fail(gone)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fail(fmt.Errorf("not ready within %v: %w; the first node's log: %s", startTime, err, tail(c.nodes[0].Log)))
		}
	}
}

// gone tells which processes ended by themselves.
func (c *cluster) gone() error {
	var errs []error
	for i, n := range c.nodes {
		if !n.Running() {
			errs = append(errs, fmt.Errorf("node %d ended (%v); its log: %s", i+1, n.State(), tail(n.Log)))
		}
	}
	return errors.Join(errs...)
}

func nodeDir(dir string, node int) string { return filepath.Join(dir, fmt.Sprintf("n%d", node+1)) }

// set gives each node more settings.
func (v *server) set(settings func(node int) []string) {
	plain := v.command
	v.command = func(node int, dir string) (*exec.Cmd, error) {
		cmd, err := plain(node, dir)
		if err == nil {
			cmd.Env = append(cmd.Env, settings(node)...)
		}
		return cmd, err
	}
}

// launch starts one process, for the first time or again.
func (c *cluster) launch(v *server, dir string, node int) error {
	own := nodeDir(dir, node)
	if err := os.MkdirAll(own, 0o755); err != nil {
		return err
	}
	cmd, err := v.command(node, own)
	if err != nil {
		return err
	}
	n := &fleet.Node{Name: filepath.Base(own), Log: own + ".log", Program: cmd.Path, Args: cmd.Args[1:], Env: cmd.Env}
	if err := n.Start(); err != nil {
		return err
	}
	if node < len(c.nodes) {
		c.nodes[node] = n
	} else {
		c.nodes = append(c.nodes, n)
	}
	return nil
}

func (c *cluster) pids() []int {
	var out []int
	for _, n := range c.nodes {
		out = append(out, n.PID())
	}
	return out
}

// stop ends the processes and waits for them.
func (c *cluster) stop() error {
	var errs []error
	for _, n := range c.nodes {
		n.Terminate()
	}
	for _, n := range c.nodes {
		select {
		case <-n.Done():
		case <-time.After(stopTime):
			errs = append(errs, fmt.Errorf("process %d did not end within %v and was killed", n.PID(), stopTime), n.Signal(syscall.SIGKILL))
			<-n.Done()
		}
	}
	return errors.Join(errs...)
}

// tail is the end of a log.
func tail(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b[max(0, len(b)-500):]))
}

// find looks for a program in the directory given, then in the PATH.
func find(bin, name string) (string, error) {
	if path, err := filepath.Abs(filepath.Join(bin, name)); bin != "" && err == nil {
		if path, err = exec.LookPath(path); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(name)
}

// known are all servers that can be measured.
var known = []struct {
	name  string
	usual bool // measured unless --servers says otherwise
	make  func(context.Context, settings) (*server, error)
}{
	{"dunlin", true, dunlin},
	{"dunlin-os", true, func(ctx context.Context, s settings) (*server, error) { return dunlinWith(ctx, s, "os", nodes) }},
	{"dunlin-earlier", false, dunlinEarlier},
	{"dunlin-five", false, dunlinFive},
	{"dunlin-https", false, dunlinHTTPS},
	{"dunlin-secret", false, dunlinSecret},
	{"etcd", true, func(ctx context.Context, s settings) (*server, error) {
		return etcd(ctx, s, "WAL synced for each batch")
	}},
	{"etcd-os", true, func(ctx context.Context, s settings) (*server, error) {
		return etcd(ctx, s, "WAL never synced", "--unsafe-no-fsync")
	}},
	{"nats", true, func(ctx context.Context, s settings) (*server, error) { return nats(ctx, s, "2m") }},
	{"nats-always", true, func(ctx context.Context, s settings) (*server, error) { return nats(ctx, s, "always") }},
	{"redis", true, func(ctx context.Context, s settings) (*server, error) { return redis(ctx, s, false) }},
	{"redis-always", true, func(ctx context.Context, s settings) (*server, error) { return redis(ctx, s, true) }},
}

// installed are the servers to be measured.
func installed(ctx context.Context, s settings, progress io.Writer) (out []*server, err error) {
	var all, names []string
	for _, k := range known {
		if all = append(all, k.name); k.usual {
			names = append(names, k.name)
		}
	}
	if s.only != "" {
		names = strings.Split(s.only, ",")
	}
	for _, name := range names {
		i := slices.Index(all, name)
		if i < 0 {
			return nil, fmt.Errorf("--servers: %q is none of %s", name, strings.Join(all, ", "))
		}
		v, err := known[i].make(ctx, s)
		switch {
		case errors.Is(err, exec.ErrNotFound) && s.only == "":
			fmt.Fprintf(progress, "%s is left out: %v\n", name, err)
			continue
		case err != nil:
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		v.name = name
		out = append(out, v)
	}
	return out, nil
}

// other finds the program of another server, its version, and free ports for it.
func other(ctx context.Context, s settings, name string, n int) (program, version string, ports []int, err error) {
	if program, err = find(s.bin, name); err != nil {
		return "", "", nil, err
	}
	if version, err = firstLine(ctx, program, "--version"); err != nil {
		return "", "", nil, err
	}
	ports, err = fleet.FreePorts("127.0.0.1", n)
	return program, version, ports, err
}

// firstLine is the first line that a program prints.
func firstLine(ctx context.Context, program string, args ...string) (string, error) {
	b, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, b)
	}
	line, _, _ := strings.Cut(string(b), "\n")
	return line, nil
}
