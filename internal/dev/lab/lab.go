// Package lab is the laboratory of dunlin dev --lab: an HTTP server on loopback that delays, cuts, freezes and kills the nodes
// of a real cluster, stalls their disks and sets their clocks wrong. The package also has the guided pages that use the server.
//
// The server runs in the process of dev, so it outlives every node. Each node disturbs its own links (package links). It gets
// its table over a socket, one line of JSON for each change, and confirms each line with one byte.
//
// Goroutines: those of the HTTP server. In a node, one reads the tables until the process ends.
package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/ailment"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/dev/links"
)

// confirmTimeout bounds the wait for nodes to confirm a table. A node that is later applies it all the same.
const confirmTimeout = 3 * time.Second

// The states of a node.
const (
	running = "running"
	frozen  = "frozen"
	stopped = "stopped"
)

// member is a node, with its latest process.
type member struct {
	fleet.Node
	started     time.Time
	frozen      bool
	ailments    ailment.State
	control     net.Conn
	unconfirmed int // tables that were sent over control
}

func (m *member) state() string {
	switch {
	case !m.Running():
		return stopped
	case m.frozen:
		return frozen
	}
	return running
}

// route is one direction between two nodes.
type route struct{ from, to *member }

// Owner has the operations that only the owner of the nodes can do. Each fails for a node that runs.
type Owner struct {
	Start func(name string) error // starts the node by Launch
	Wipe  func(name string) error // takes the node's data directory away; its next process replaces the member
}

// Lab holds the faults of a cluster. It is safe for concurrent use.
type Lab struct {
	owner  Owner
	wiping sync.Mutex // held from the check that a disk may be wiped until it is gone

	mu      sync.Mutex
	members []*member
	ways    map[route]links.Way
}

// New returns the laboratory of the nodes.
func New(nodes []fleet.Node, owner Owner) *Lab {
	l := &Lab{owner: owner}
	for _, n := range nodes {
		l.members = append(l.members, &member{Node: n})
	}
	l.ways = distances(l.members)
	return l
}

// Launch starts a process of n, which must call NodeDeps. The process gets its table before it sends anything.
func (l *Lab) Launch(n *fleet.Node) error {
	ours, theirs, err := socketPair()
	if err != nil {
		return fmt.Errorf("starting %s: %w", n.Name, err)
	}
	defer theirs.Close() // the process has its own copy
	n.Files = []*os.File{theirs}
	l.mu.Lock()
	defer l.mu.Unlock()
	m, err := l.member(n.Name)
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		return errors.Join(err, ours.Close())
	}
	if m.control != nil {
		_ = m.control.Close()
	}
	m.Process, m.started, m.frozen, m.control, m.unconfirmed = n.Process, time.Now(), false, ours, 0
	l.send(m)
	return nil
}

func socketPair() (ours net.Conn, theirs *os.File, err error) {
	syscall.ForkLock.RLock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	file, theirs := os.NewFile(uintptr(fds[0]), "lab"), os.NewFile(uintptr(fds[1]), "lab")
	defer file.Close() // FileConn makes a copy
	if ours, err = net.FileConn(file); err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

// member finds a node by its name. mu is held.
func (l *Lab) member(name string) (*member, error) {
	if i := slices.IndexFunc(l.members, func(m *member) bool { return m.Name == name }); i >= 0 {
		return l.members[i], nil
	}
	return nil, fmt.Errorf("no node is named %.40q; there are n1 to n%d", name, len(l.members))
}

// named finds the nodes of a comma list of nodes and regions. mu is held.
func (l *Lab) named(list string) (out []*member, err error) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		m, err := l.member(name)
		switch region := l.inRegion(name); {
		case err == nil:
			out = append(out, m)
		case len(region) > 0:
			out = append(out, region...)
		case l.members[0].Region != "":
			return nil, fmt.Errorf("%w, and the regions %s", err, strings.Join(regionsOf(l.members), ", "))
		default:
			return nil, err
		}
	}
	return out, nil
}

// order is a line on a node's socket.
type order struct {
	Links    links.Table
	Ailments ailment.State
}

// send writes a node's table to its socket. mu is held.
func (l *Lab) send(m *member) {
	table := links.Table{}
	for _, peer := range l.members {
		link := links.Link{Out: l.ways[route{m, peer}], In: l.ways[route{peer, m}]}
		table[peer.RPC], table[peer.Gossip] = link, link
	}
	_ = m.control.SetDeadline(time.Now().Add(confirmTimeout))
	if json.NewEncoder(m.control).Encode(order{table, m.ailments}) == nil { // it fails if the node has ended
		m.unconfirmed++
	}
}

// awake returns the nodes that run and are not frozen. mu is held.
func (l *Lab) awake() []*member {
	return slices.DeleteFunc(slices.Clone(l.members), func(m *member) bool { return m.state() != running })
}

// spread sends all running nodes their tables, and waits until they use them. mu is held.
func (l *Lab) spread() {
	awake := l.awake()
	for _, m := range awake {
		l.send(m)
	}
	for _, m := range awake {
		n, _ := io.CopyN(io.Discard, m.control, int64(m.unconfirmed))
		m.unconfirmed -= int(n)
	}
}

// change applies f to the way from each node of one list to each node of the other, and with both to the way back. An empty
// second list stands for all other nodes.
func (l *Lab) change(from, to string, both bool, f func(*links.Way)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	senders, err := l.named(from)
	if err != nil {
		return err
	}
	receivers := slices.DeleteFunc(slices.Clone(l.members), func(m *member) bool { return slices.Contains(senders, m) })
	if to != "" {
		if receivers, err = l.named(to); err != nil {
			return err
		}
	}
	var routes []route
	for _, a := range senders {
		for _, b := range receivers {
			if a == b {
				return fmt.Errorf("%s is on both sides", a.Name)
			}
			if routes = append(routes, route{a, b}); both {
				routes = append(routes, route{b, a})
			}
		}
	}
	for _, r := range routes {
		way := l.ways[r]
		f(&way)
		l.ways[r] = way
	}
	l.spread()
	return nil
}

// heal ends all cuts. The delays stay.
func (l *Lab) heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r, way := range l.ways {
		l.ways[r] = links.Way{Delay: way.Delay}
	}
	l.spread()
}

// reset ends all faults, and starts the nodes that are stopped. The delays between regions are as at first.
func (l *Lab) reset() (err error) {
	l.Thaw()
	l.mu.Lock()
	l.ways = distances(l.members)
	for _, m := range l.members {
		m.ailments = ailment.State{}
	}
	l.spread()
	l.mu.Unlock()
	for _, n := range l.state().Nodes {
		if n.State == stopped {
			err = errors.Join(err, l.owner.Start(n.Name))
		}
	}
	return err
}

// Thaw lets all frozen nodes go on.
func (l *Lab) Thaw() {
	for _, n := range l.state().Nodes {
		if n.State == frozen {
			_ = l.signal(n.Name, syscall.SIGCONT) // it fails only if the node has ended
		}
	}
}

// signal kills, freezes or thaws a node.
func (l *Lab) signal(name string, s syscall.Signal) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, err := l.member(name)
	if err != nil {
		return err
	}
	if m.state() == stopped {
		return fmt.Errorf("%s is stopped; POST /lab/nodes/%[1]s/start starts it", name)
	}
	if err := m.Signal(s); err != nil {
		return err
	}
	m.frozen = s == syscall.SIGSTOP
	switch s {
	case syscall.SIGKILL:
		<-m.Done()
	case syscall.SIGCONT:
		l.spread() // the node has missed the changes meanwhile
	}
	return nil
}

type stateJSON struct {
	Nodes []nodeJSON `json:"nodes"`
	Links []linkJSON `json:"links"` // the disturbed ones, each direction by itself
}

type nodeJSON struct {
	Name   string `json:"name"`
	Region string `json:"region,omitempty"`
	URL    string `json:"url"`
	State  string `json:"state"`
	Wiped  bool   `json:"wiped,omitempty"` // the node is stopped, and has no data directory

	Stalled     bool    `json:"disk_stalled,omitempty"`
	ClockOffset float64 `json:"clock_offset_seconds,omitempty"`
}

type linkJSON struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	Delay float64 `json:"delay_ms"`
	Cut   bool    `json:"cut"`
}

func (l *Lab) state() stateJSON {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := stateJSON{Links: []linkJSON{}}
	for _, m := range l.members {
		s.Nodes = append(s.Nodes, nodeJSON{m.Name, m.Region, m.URL(""), m.state(), m.wiped(), m.ailments.Stalled, m.ailments.Clock.Seconds()})
		for _, peer := range l.members {
			if way := l.ways[route{m, peer}]; way != (links.Way{}) {
				s.Links = append(s.Links, linkJSON{m.Name, peer.Name, float64(way.Delay) / float64(time.Millisecond), way.Cut})
			}
		}
	}
	return s
}
