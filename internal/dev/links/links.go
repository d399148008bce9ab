// Package links delays and cuts the links of one node of the laboratory, without root. All nodes of dunlin dev have the same
// IP address, so no proxy could tell who is calling. Each node therefore disturbs its own links:
//
//   - The node that dials delays both directions of a connection, because only it knows both ends.
//   - The sender delays or drops a gossip packet.
//   - A cut is silence. A dial hangs, and a connection ends when its bytes have waited for three seconds. Closing at once would
//     hide the time that a suspicion takes.
//
// Lost packets and TCP's slow start are not imitated.
//
// Goroutines: four for each connection, which end with it.
package links

import (
	"context"
	"net"
	"sync"
	"time"
)

// patience is how long bytes wait at a cut until their connection ends, as with the TCP_USER_TIMEOUT of real links.
const patience = 3 * time.Second

// Way is one direction of a link.
type Way struct {
	Delay time.Duration
	Cut   bool
}

// Link is the link to one peer.
type Link struct{ Out, In Way }

// Table has the links of a node, by each address of its peers. An absent link is undisturbed.
type Table map[string]Link

// Links holds the current table. The zero value is ready for use, and safe for concurrent use.
type Links struct {
	mu      sync.Mutex
	table   Table
	changed chan struct{} // closed by the next Set; nil: nobody waits
}

// Set replaces the table. The change applies to open connections, too.
func (l *Links) Set(t Table) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table = t
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// get returns a link, and a channel that is closed when it may have changed.
func (l *Links) get(addr string) (Link, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.table[addr], l.changed
}

// await returns the link to addr once open reports true of it.
func (l *Links) await(ctx context.Context, addr string, open func(Link) bool) (Link, error) {
	for {
		link, changed := l.get(addr)
		if open(link) {
			return link, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return link, ctx.Err()
		}
	}
}

// Dialer connects to an address.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// Dial connects through dial. That takes one round trip of the link, and the connection follows the table from then on.
func (l *Links) Dial(ctx context.Context, addr string, dial Dialer) (net.Conn, error) {
	link, err := l.await(ctx, addr, func(k Link) bool { return !k.Out.Cut && !k.In.Cut })
	if err == nil {
		err = sleep(ctx, link.Out.Delay+link.In.Delay)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	far, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	near, inner := net.Pipe()
	life, end := context.WithCancel(context.Background())
	context.AfterFunc(life, func() { _, _ = far.Close(), inner.Close() })
	go relay{l, addr, func(k Link) Way { return k.Out }}.run(life, end, inner, far)
	go relay{l, addr, func(k Link) Way { return k.In }}.run(life, end, far, inner)
	return addressed{near, far}, nil
}

// addressed is one end of a pipe with the addresses of the real connection.
type addressed struct {
	net.Conn
	real net.Conn
}

func (c addressed) LocalAddr() net.Addr  { return c.real.LocalAddr() }
func (c addressed) RemoteAddr() net.Addr { return c.real.RemoteAddr() }

// relay carries one direction of a connection.
type relay struct {
	links *Links
	addr  string
	way   func(Link) Way
}

// piece is the result of one read. A piece without bytes is the end of the stream, which takes as long as bytes do.
type piece struct {
	bytes []byte
	due   time.Time
}

// run passes the pieces on in order, each when it is due. A sleep before each write would limit the throughput instead.
func (r relay) run(life context.Context, end func(), from, to net.Conn) {
	defer end()
	pieces := make(chan piece, 1024)
	go r.read(life, from, pieces)
	for p := range pieces {
		if sleep(life, time.Until(p.due)) != nil || r.awaitOpen(life) != nil || p.bytes == nil {
			return
		}
		if _, err := to.Write(p.bytes); err != nil {
			return
		}
	}
}

func (r relay) read(life context.Context, from net.Conn, pieces chan<- piece) {
	defer close(pieces)
	buf := make([]byte, 32<<10)
	for {
		n, _ := from.Read(buf) // connections return an error only without bytes
		link, _ := r.links.get(r.addr)
		p := piece{due: time.Now().Add(r.way(link).Delay)}
		if n > 0 {
			p.bytes = append(p.bytes, buf[:n]...)
		}
		select {
		case pieces <- p:
		case <-life.Done():
			return
		}
		if n == 0 {
			return
		}
	}
}

func (r relay) awaitOpen(life context.Context) error {
	ctx, cancel := context.WithTimeout(life, patience)
	defer cancel()
	_, err := r.links.await(ctx, r.addr, func(k Link) bool { return !r.way(k).Cut })
	return err
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
