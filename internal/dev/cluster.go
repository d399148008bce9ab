// Package dev runs a cluster on one machine for trying things out. Each node is a process of the running program, so
// that it can be killed like a real one. The package deletes only files that it has made.
//
// Run owns the processes and stops them before it returns. One goroutine reads Options.Commands until that ends.
package dev

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/dev/lab"
)

// Options describe a cluster. Errors name them by the flags of dunlin dev.
type Options struct {
	Nodes    int           // 0: as many as Dir has, or 3 in each region
	Regions  string        // a comma list; empty: those that Dir has
	Dir      string        // for the data and logs of the nodes
	Fresh    bool          // delete the cluster that is in Dir
	PortBase int           // node i uses this port + i, + 100 + i and + 200 + i
	Lab      bool          // serve the laboratory on PortBase itself
	LogLevel string        // of the nodes
	Wait     time.Duration // how long a node may take to become ready

	MaxValue       config.Size     // of the nodes; 0: their default
	Secret         string          // of the nodes; empty: none
	TrustedOrigins []config.Origin // of the nodes
	TrustedHosts   []config.Host   // of the nodes

	Commands io.Reader          // each line names a node to start again
	Event    func(text string)  // receives a sentence about each event
	Ready    func([]fleet.Node) // called once, when all nodes are ready
}

const (
	maxNodes     = maxRegions * defaultNodes
	defaultNodes = 3
	maxPortBase  = 65535 - 2*100 - maxNodes
	stopTime     = 15 * time.Second // until a node that does not stop is killed
	readyPause   = 100 * time.Millisecond
	waitingPause = 3 * time.Second // between events about nodes that are not ready
)

// flock is a running cluster.
type flock struct {
	opt      Options
	dir      string
	nodes    []*node
	founders []*node     // the other nodes join them
	ended    chan ending // one message for each process that ended
	ready    chan string // events about restarted nodes
	lab      *lab.Lab    // nil: there is no laboratory
	errands  chan errand // the laboratory's requests
}

func (f *flock) eventf(format string, args ...any) { f.opt.Event(fmt.Sprintf(format, args...)) }

// Run starts the nodes, restarts them on command, and stops them when ctx ends.
func Run(ctx context.Context, c Options) error {
	if c.Nodes < 0 || c.Nodes > maxNodes {
		return fmt.Errorf("--nodes: %d is out of range; use 1..%d", c.Nodes, maxNodes)
	}
	if c.PortBase < 1 || c.PortBase > maxPortBase {
		return fmt.Errorf("--port-base: %d is out of range; use 1..%d", c.PortBase, maxPortBase)
	}
	regions, err := parseRegions(c.Regions)
	if err != nil {
		return err
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	lock, err := openDir(dir, c.Nodes, regions, c.Fresh)
	if err != nil {
		return err
	}
	defer lock.close()
	f := &flock{opt: c, dir: dir, ended: make(chan ending, maxNodes), ready: make(chan string, maxNodes)}
	for i, region := range lock.mark.nodeRegions() {
		f.nodes = append(f.nodes, newNode(i+1, c.PortBase, dir, region))
	}
	if err := f.waitForPorts(ctx, lock.unclean); err != nil {
		return err
	}
	if err := lock.found(c.Fresh); err != nil {
		return err
	}
	if err := f.undoWipes(); err != nil {
		return err
	}
	f.founders = f.nodes[:lock.mark.Founders]
	defer f.stop()
	if c.Lab {
		closeLab, err := f.openLab(ctx)
		if err != nil {
			return err
		}
		defer closeLab()
	}
	for _, n := range f.nodes {
		if err := n.start(f); err != nil {
			return err
		}
	}
	if err := f.waitReady(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	var ready []fleet.Node
	for _, n := range f.nodes {
		ready = append(ready, n.Node)
	}
	c.Ready(ready)
	f.watch(ctx)
	return nil
}

// waitForPorts checks that every port is free. If the previous run was killed, it waits for its nodes to stop.
func (f *flock) waitForPorts(ctx context.Context, unclean bool) error {
	deadline := time.Now().Add(stopTime)
	for reported := false; ; reported = true {
		var busy error
		for _, n := range f.nodes {
			if busy = n.busyPort(); busy != nil {
				break
			}
		}
		if busy == nil || !unclean || time.Now().After(deadline) {
			return busy
		}
		if !reported {
			f.opt.Event("waiting for nodes of an earlier dev to stop")
		}
		if !pause(ctx, readyPause) {
			return busy
		}
	}
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// waitReady waits until every node is ready. It fails if a node ends meanwhile.
func (f *flock) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, f.opt.Wait)
	defer cancel()
	f.eventf("starting %d nodes in %s", len(f.nodes), f.dir)
	reported := time.Now()
	for {
		var missing []string
		for _, n := range f.nodes {
			if err := n.readyNow(ctx); err != nil {
				missing = append(missing, fmt.Sprintf("%s (%s)", n.Name, reason(err)))
			}
		}
		if len(missing) == 0 {
			return nil
		}
		if time.Since(reported) > waitingPause {
			reported = time.Now()
			if len(missing) > defaultNodes { // each reason may name all other nodes
				f.eventf("waiting for %s and %d more nodes", missing[0], len(missing)-1)
			} else {
				f.opt.Event("waiting for " + strings.Join(missing, ", "))
			}
		}
		select {
		case e := <-f.ended:
			return fmt.Errorf("%s ended at its start: %s (log: %s)", e.node.Name, e.process.Words(), e.node.Log)
		case <-ctx.Done():
			if ctx.Err() == context.DeadlineExceeded {
				return fmt.Errorf("not ready within %s (--wait): %s; logs: %s", f.opt.Wait, strings.Join(missing, ", "), filepath.Join(f.dir, "n*.log"))
			}
			return ctx.Err()
		case <-time.After(readyPause):
		}
	}
}

// watch reports nodes that end, and carries out commands.
func (f *flock) watch(ctx context.Context) {
	typed := lines(ctx, f.opt.Commands)
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-f.ended:
			name := e.node.Name
			f.eventf("%s ended: %s. Type %s and Enter to start it again (log: %s)", name, e.process.Words(), name, e.node.Log)
		case text := <-f.ready:
			f.opt.Event(text)
		case line, ok := <-typed:
			if !ok {
				typed = nil
				continue
			}
			if name := strings.TrimSpace(line); name != "" {
				if err := f.restart(ctx, name); err != nil {
					f.opt.Event(err.Error())
				}
			}
		case e := <-f.errands:
			e.result <- e.do()
		}
	}
}

// stoppedNode returns the named node, unless it is running.
func (f *flock) stoppedNode(name string) (*node, error) {
	i := slices.IndexFunc(f.nodes, func(n *node) bool { return n.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("no node is named %q; there are n1 to n%d", name, len(f.nodes))
	}
	n := f.nodes[i]
	if n.Running() {
		return nil, fmt.Errorf("%s is running, pid %d", name, n.PID())
	}
	return n, nil
}

// restart starts the named node, unless it is running.
func (f *flock) restart(ctx context.Context, name string) error {
	n, err := f.stoppedNode(name)
	if err != nil {
		return err
	}
	if err := n.start(f); err != nil {
		return err
	}
	f.eventf("%s starts, pid %d", name, n.PID())
	go f.announce(ctx, n, n.Process)
	return nil
}

// announce reports when the restarted node n is ready, or that it was not ready in time.
func (f *flock) announce(ctx context.Context, n *node, p *fleet.Process) {
	ctx, cancel := context.WithTimeout(ctx, f.opt.Wait)
	defer cancel()
	for p.Running() {
		err := n.readyNow(ctx)
		if err == nil {
			f.ready <- n.Name + " is ready again at " + n.URL("")
			return
		}
		if !pause(ctx, readyPause) {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				f.ready <- fmt.Sprintf("%s is not ready: %s", n.Name, reason(err))
			}
			return
		}
	}
}

// lines returns the lines of r. Nobody waits for its goroutine, because a read of a terminal cannot be interrupted.
func lines(ctx context.Context, r io.Reader) <-chan string {
	out := make(chan string)
	go func() {
		defer close(out)
		sc := bufio.NewScanner(r)
		for sc.Scan() {
			select {
			case out <- sc.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// stop asks all nodes to stop, kills those that take too long, and waits for them.
func (f *flock) stop() {
	var alive []*node
	for _, n := range f.nodes {
		if n.Running() {
			alive = append(alive, n)
		}
	}
	if len(alive) == 0 {
		return
	}
	f.eventf("stopping %d nodes", len(alive))
	for _, n := range alive {
		n.Terminate()
	}
	deadline := time.After(stopTime)
	for _, n := range alive {
		select {
		case <-n.Done():
		case <-deadline:
			f.eventf("%s did not stop in time, so it is killed", n.Name)
			deadline = time.After(0)      // the others have had their time, too
			_ = n.Signal(syscall.SIGKILL) // fails only if the node has ended
			<-n.Done()
		}
	}
	f.opt.Event("all nodes have stopped")
}
