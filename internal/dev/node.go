package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// node is one node of the cluster. Only the goroutine of Run starts and stops it.
type node struct{ fleet.Node }

func newNode(i, base int, dir, region string) *node {
	at := func(offset int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(base+offset+i)) }
	name := "n" + strconv.Itoa(i)
	return &node{fleet.Node{
		Name: name, Region: region, Data: filepath.Join(dir, name), Log: filepath.Join(dir, name+".log"),
		HTTP: at(0), RPC: at(100), Gossip: at(200),
	}}
}

// ending reports that a process of a node has ended. The node may have a new process by the time it is read.
type ending struct {
	node    *node
	process *fleet.Process
}

// busyPort returns an error for the first port of n that is in use.
func (n *node) busyPort() error {
	for _, p := range []struct{ addr, what string }{{n.HTTP, "HTTP"}, {n.RPC, "RPC"}, {n.Gossip, "gossip"}} {
		l, err := net.Listen("tcp", p.addr)
		if err != nil {
			return fmt.Errorf("%s (%s of %s) cannot be used: %w; stop what listens there or give another --port-base", p.addr, p.what, n.Name, cause(err))
		}
		_ = l.Close()
	}
	u, err := net.ListenPacket("udp", n.Gossip)
	if err != nil {
		return fmt.Errorf("%s (gossip of %s) cannot be used: %w; stop what listens there or give another --port-base", n.Gossip, n.Name, cause(err))
	}
	return u.Close()
}

// cause returns the system's error within err, if there is one.
func cause(err error) error {
	if e, ok := errors.AsType[syscall.Errno](err); ok {
		return e
	}
	return err
}

// start runs this program again as a node. It sends the end of the process to f.ended.
func (n *node) start(f *flock) error {
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("finding this program: %w", err)
	}
	var seeds []string
	for _, s := range f.founders {
		seeds = append(seeds, s.Name+"@"+s.Gossip)
	}
	n.Program, n.Args = exe, n.Serve("127.0.0.1", seeds, "--loopback-hosts", "--log-level", f.opt.LogLevel)
	wiped, err := n.finishWipe()
	if err != nil {
		return fmt.Errorf("starting %s: %w", n.Name, err)
	}
	if wiped {
		n.Args = append(n.Args, "--replace") // a node that is a member already ignores it
	}
	for _, host := range f.opt.TrustedHosts {
		n.Args = append(n.Args, "--trusted-hosts", string(host))
	}
	for _, origin := range f.opt.TrustedOrigins {
		n.Args = append(n.Args, "--trusted-origins", string(origin))
	}
	if f.opt.MaxValue != 0 {
		n.Args = append(n.Args, "--max-value", f.opt.MaxValue.String())
	}
	n.Env = fleet.WithoutSettings(os.Environ()) // the user's variables are meant for another cluster
	if f.opt.Secret != "" {
		n.Env = append(n.Env, "DUNLIN_SECRET="+f.opt.Secret)
	}
	if f.lab == nil {
		err = n.Start()
	} else {
		n.Args = append([]string{"lab-node", "--lab", LabAddress(f.opt.PortBase)}, n.Args[2:]...) // in place of serve --stop-with-stdin
		err = f.lab.Launch(&n.Node)
	}
	if err != nil {
		return err
	}
	p := n.Process
	go func() {
		<-p.Done()
		select {
		case f.ended <- ending{n, p}:
		default: // nobody listens any more
		}
	}()
	return nil
}

// readyNow asks the node once whether it is ready.
func (n *node) readyNow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c, err := client.New([]string{n.URL("")}, client.Options{UserAgent: "dunlin-dev"})
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Ready(ctx)
}

// reason says briefly why a node is not ready.
func reason(err error) string {
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Detail != "" {
		return p.Detail
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return "does not listen"
	}
	return err.Error()
}
