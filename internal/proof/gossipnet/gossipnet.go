// Package gossipnet is a network in memory for simulations and tests: memberlist transports by IP:port address, with latency,
// loss, duplication and cuts. It opens no socket and works in virtual time (testing/synctest).
package gossipnet

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Network connects the transports. All methods are safe for concurrent use.
type Network struct {
	mu     sync.Mutex
	rand   *rand.Rand
	faults Faults
	nodes  map[string]*Transport
	cuts   map[[2]string]bool // from, to
	conns  map[*conn]bool

	distances map[[2]string]time.Duration // from, to
}

// Faults are the network's manners. Loss and duplication concern packets; streams are reliable or broken.
type Faults struct {
	MinLatency, MaxLatency time.Duration // one way, drawn evenly
	Loss                   float64       // chance that a packet is lost
	Duplicate              float64       // chance that a packet comes twice
}

const (
	queue      = 1024     // packets that wait for a slow receiver; more are lost
	packetMax  = 64 << 10 // longest datagram
	streamWait = 10 * time.Second
)

var errUnreachable = errors.New("memory network: no answer")

// New returns an empty network without faults.
func New(seed uint64) *Network {
	return &Network{
		rand: rand.New(rand.NewPCG(seed, seed)), nodes: map[string]*Transport{},
		cuts: map[[2]string]bool{}, conns: map[*conn]bool{},
	}
}

// SetFaults changes the manners from now on.
func (n *Network) SetFaults(f Faults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = f
}

// SetDistances adds a latency to each way from one address to another. It replaces the earlier distances, and keeps the map.
func (n *Network) SetDistances(d map[[2]string]time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distances = d
}

// Transport adds a node at an address of the form IP:port. The address is free again after Shutdown.
func (n *Network) Transport(addr string) (*Transport, error) {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("memory network: %w", err)
	}
	t := &Transport{
		net: n, addr: ap.String(), ip: net.IP(ap.Addr().AsSlice()), port: int(ap.Port()),
		packets: make(chan *memberlist.Packet, queue), streams: make(chan net.Conn), done: make(chan struct{}),
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[t.addr] != nil {
		return nil, fmt.Errorf("memory network: address %s is in use", t.addr)
	}
	n.nodes[t.addr] = t
	return t, nil
}

// Remove takes the node at an address off the network, as if its machine had died.
func (n *Network) Remove(addr string) {
	n.mu.Lock()
	t := n.nodes[addr]
	n.mu.Unlock()
	if t != nil {
		_ = t.Shutdown() // never fails
	}
}

// Cut drops everything between two addresses until Heal. Streams between them break.
func (n *Network) Cut(a, b string) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// CutOneWay drops what one address sends to another. Streams need both ways, so they break too.
func (n *Network) CutOneWay(from, to string) {
	n.mu.Lock()
	n.cuts[[2]string{from, to}] = true
	broken := n.connsLocked(func(c *conn) bool { return c.joins(from, to) })
	n.mu.Unlock()
	closeAll(broken)
}

// Heal ends every cut between two addresses.
func (n *Network) Heal(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cuts, [2]string{a, b})
	delete(n.cuts, [2]string{b, a})
}

// HealAll ends every cut.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
}

func (n *Network) connsLocked(match func(*conn) bool) (out []*conn) {
	for c := range n.conns {
		if match(c) {
			out = append(out, c)
		}
	}
	return out
}

func closeAll(conns []*conn) {
	for _, c := range conns {
		_ = c.Close() // a pipe's Close never fails
	}
}

func (n *Network) latencyLocked(from, to string) time.Duration {
	d := n.faults.MinLatency
	if spread := n.faults.MaxLatency - d; spread > 0 {
		d += time.Duration(n.rand.Int64N(int64(spread)))
	}
	return d + n.distances[[2]string{from, to}]
}

// send schedules the delivery of a packet; b is copied.
func (n *Network) send(from *Transport, b []byte, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cuts[[2]string{from.addr, to}] || n.rand.Float64() < n.faults.Loss || len(b) > packetMax {
		return
	}
	copies := 1
	if n.rand.Float64() < n.faults.Duplicate {
		copies = 2
	}
	for range copies {
		p := append([]byte(nil), b...)
		if d := n.latencyLocked(from.addr, to); d > 0 {
			time.AfterFunc(d, func() { n.deliver(from, p, to) })
		} else if dst := n.nodes[to]; dst != nil {
			dst.receive(from, p)
		}
	}
}

// deliver hands over a packet that has travelled, unless the way was cut meanwhile.
func (n *Network) deliver(from *Transport, p []byte, to string) {
	n.mu.Lock()
	dst := n.nodes[to]
	if n.cuts[[2]string{from.addr, to}] {
		dst = nil
	}
	n.mu.Unlock()
	if dst != nil {
		dst.receive(from, p)
	}
}

// Transport is one node's place on a Network. It is a memberlist.NodeAwareTransport.
type Transport struct {
	net     *Network
	addr    string
	ip      net.IP
	port    int
	packets chan *memberlist.Packet
	streams chan net.Conn
	listens atomic.Bool
	once    sync.Once
	done    chan struct{}
}

var _ memberlist.NodeAwareTransport = (*Transport)(nil)

type address string

func (address) Network() string  { return "memory" }
func (a address) String() string { return string(a) }

// Addr returns the address that the node was added with.
func (t *Transport) Addr() string { return t.addr }

// FinalAdvertiseAddr returns the transport's own address.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) { return t.ip, t.port, nil }

// WriteTo sends a packet. Like UDP it does not tell whether it arrives.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	select {
	case <-t.done:
		return time.Time{}, net.ErrClosed
	default:
	}
	t.net.send(t, b, addr)
	return time.Now(), nil
}

// WriteToAddress sends a packet; the name is not needed.
func (t *Transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// PacketCh gives the packets that arrive.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh gives the streams that others open. Until its first call, the node refuses streams.
func (t *Transport) StreamCh() <-chan net.Conn {
	t.listens.Store(true)
	return t.streams
}

func (t *Transport) receive(from *Transport, p []byte) {
	select {
	case <-t.done:
	case t.packets <- &memberlist.Packet{Buf: p, From: address(from.addr), Timestamp: time.Now()}:
	default: // a full buffer loses packets, as a socket's does
	}
}

// DialTimeout opens a stream. Nobody there is refused at once; across a cut the timeout passes first.
func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 {
		timeout = streamWait
	}
	n := t.net
	n.mu.Lock()
	dst := n.nodes[addr]
	cut := n.cuts[[2]string{t.addr, addr}] || n.cuts[[2]string{addr, t.addr}]
	wait := 2 * n.latencyLocked(t.addr, addr)
	n.mu.Unlock()
	if cut {
		wait = timeout
	}
	if err := t.pause(min(wait, timeout)); err != nil {
		return nil, err
	}
	if cut || wait > timeout {
		return nil, fmt.Errorf("dial %s: %w", addr, errUnreachable)
	}
	if dst == nil || !dst.listens.Load() {
		return nil, fmt.Errorf("dial %s: connection refused", addr)
	}
	near, far := n.pipe(t.addr, addr)
	expired := time.NewTimer(timeout)
	defer expired.Stop()
	select {
	case dst.streams <- far:
		return near, nil
	case <-dst.done:
	case <-t.done:
	case <-expired.C:
	}
	closeAll([]*conn{near, far})
	return nil, fmt.Errorf("dial %s: %w", addr, errUnreachable)
}

// DialAddressTimeout opens a stream; the name is not needed.
func (t *Transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

func (t *Transport) pause(d time.Duration) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-t.done:
		return net.ErrClosed
	}
}

// Shutdown takes the node off the network and breaks its streams.
func (t *Transport) Shutdown() error {
	t.once.Do(func() { close(t.done) })
	n := t.net
	n.mu.Lock()
	if n.nodes[t.addr] == t {
		delete(n.nodes, t.addr)
	}
	broken := n.connsLocked(func(c *conn) bool { return c.local == t.addr || c.remote == t.addr })
	n.mu.Unlock()
	closeAll(broken)
	return nil
}

// conn is one end of a stream.
type conn struct {
	net.Conn
	net           *Network
	local, remote string
}

func (n *Network) pipe(from, to string) (near, far *conn) {
	a, b := net.Pipe()
	near = &conn{Conn: a, net: n, local: from, remote: to}
	far = &conn{Conn: b, net: n, local: to, remote: from}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns[near], n.conns[far] = true, true
	return near, far
}

func (c *conn) joins(a, b string) bool {
	return c.local == a && c.remote == b || c.local == b && c.remote == a
}

func (c *conn) LocalAddr() net.Addr  { return address(c.local) }
func (c *conn) RemoteAddr() net.Addr { return address(c.remote) }

func (c *conn) Close() error {
	c.net.mu.Lock()
	delete(c.net.conns, c)
	c.net.mu.Unlock()
	return c.Conn.Close()
}
