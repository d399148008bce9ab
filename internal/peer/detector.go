package peer

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/ring"
)

// Options connect a Detector to its node. All fields are required.
type Options struct {
	Self   ring.NodeID
	Caller Caller
	// Alive reports whether gossip holds a node for alive.
	Alive func(ring.NodeID) bool
	// Epochs returns the live epochs, or nil while there is no layout.
	Epochs func() *ring.Epochs
	// Ping names an endpoint that answers at once, without the disk.
	Ping string
}

// Detector notices sooner than gossip which peers do not answer. A node has one, and each protocol calls through a Client of
// it. So no protocol waits for a peer that another one has found silent. It is safe for concurrent use.
type Detector struct {
	opt       Options
	suspicion *suspicion
	standings atomic.Pointer[standings]

	life context.Context
	stop context.CancelFunc
	mu   sync.Mutex // no goroutine starts after stop
	work sync.WaitGroup
}

// NewDetector returns a Detector, which must be closed.
func NewDetector(o Options) *Detector {
	d := &Detector{opt: o}
	d.life, d.stop = context.WithCancel(context.Background())
	d.suspicion = newSuspicion(d.ping, d.run)
	d.standings.Store(&standings{})
	return d
}

// Close stops the pings and waits for them.
func (d *Detector) Close() {
	d.mu.Lock()
	d.stop()
	d.mu.Unlock()
	d.work.Wait()
}

// run starts a goroutine that Close waits for. After Close it does nothing.
func (d *Detector) run(f func(context.Context)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.life.Err() == nil {
		d.work.Go(func() { f(d.life) })
	}
}

// Alive reports whether a node is worth asking: gossip holds it for alive, and it is not suspected.
//
// With several regions, only the suspicion counts for a member of this node's region. During a cut, far nodes spread that it is dead.
func (d *Detector) Alive(id ring.NodeID) bool {
	return id == d.opt.Self || (d.opt.Alive(id) || d.near(id)) && !d.Suspected(id)
}

func (d *Detector) near(id ring.NodeID) bool {
	e := d.opt.Epochs()
	return e != nil && d.Place(e).near(e, id)
}

// Up is Alive for a member of the live epochs. A member that was removed is never up.
func (d *Detector) Up(e *ring.Epochs, id ring.NodeID) bool { return d.Alive(id) && !e.Removed(id) }

// Suspected reports whether this node has found a peer silent, whatever gossip says.
func (d *Detector) Suspected(id ring.NodeID) bool { return d.suspicion.suspected(id) }

// NextSuspicion returns a channel that is closed when the next peer becomes suspected, or the standings change.
func (d *Detector) NextSuspicion() <-chan struct{} { return d.suspicion.next() }

func (d *Detector) recordOutcome(to ring.NodeID, err error) {
	switch {
	case err == nil:
		d.suspicion.clear(to)
	case d.life.Err() == nil && unreachable(err):
		d.suspicion.suspect(to)
	}
}

// ping returns nil if another node lives. A node that refuses the ping lives: it is overloaded, or it is stopping and
// finishes what it has begun.
func (d *Detector) ping(ctx context.Context, id ring.NodeID) error {
	limit := pingTimeout
	if e := d.opt.Epochs(); e != nil && d.Place(e).far(e, id) {
		limit = farPingTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := d.opt.Caller.Call(ctx, id, d.opt.Ping, nil)
	if Overloaded(err) && !NotSent(err) {
		return nil
	}
	return err
}
