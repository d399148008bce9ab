// Package testnet has disks and members on a peernet.Network, for tests of what nodes keep with internal/catalog/spread.
package testnet

import (
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
)

// Disk is a spread.Store. Its fields may be changed while no node uses it.
type Disk struct {
	mu   sync.Mutex
	Data map[string][]byte
	Err  error // of every call
}

// PutMeta implements spread.Store.
func (d *Disk) PutMeta(name string, value []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.Err == nil {
		d.Data[name] = slices.Clone(value)
	}
	return d.Err
}

// ListMeta implements spread.Store.
func (d *Disk) ListMeta(prefix string) (map[string][]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := maps.Clone(d.Data)
	maps.DeleteFunc(out, func(name string, _ []byte) bool { return !strings.HasPrefix(name, prefix) })
	return out, d.Err
}

// Network connects nodes that are all members. Their ids are {1}, {2} and so on.
type Network struct {
	*peernet.Network
	disks []*Disk

	mu       sync.Mutex
	handlers map[ring.NodeID]map[string]peer.Handler
	noticed  bool // the cut, by those who ask who is alive
	hang     map[ring.NodeID]bool
}

// New returns a network of n nodes, which answer once they serve.
func New(n int) *Network {
	w := &Network{handlers: map[ring.NodeID]map[string]peer.Handler{}, hang: map[ring.NodeID]bool{}}
	w.Network = peernet.New(peernet.Options{Handler: w.handler, Fault: w.fault})
	for range n {
		w.disks = append(w.disks, &Disk{Data: map[string][]byte{}})
	}
	return w
}

// ID is that of the i-th node, from 1.
func ID(i int) ring.NodeID { return ring.NodeID{byte(i)} }

// Disk is that of the i-th node.
func (w *Network) Disk(i int) *Disk { return w.disks[i-1] }

// Deps are those of the i-th node.
func (w *Network) Deps(i int) spread.Deps {
	others := func(alive bool) (out []ring.NodeID) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for j := range w.disks {
			if id := ID(j + 1); id != ID(i) && !(alive && w.noticed && !w.Connected(id, ID(i))) {
				out = append(out, id)
			}
		}
		return out
	}
	return spread.Deps{
		Self: ID(i), Store: w.Disk(i), Peers: w.Caller(ID(i)),
		Alive: func() []ring.NodeID { return others(true) }, Members: func() []ring.NodeID { return others(false) },
		Older: peer.Older,
		Log:   slog.New(slog.NewTextHandler(io.Discard, nil)),
	}
}

// Serve has the i-th node answer others.
func (w *Network) Serve(i int, handlers map[string]peer.Handler) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.handlers[ID(i)] = handlers
}

// Cut separates some nodes from all others, in place of any cut before. If it is noticed, the nodes of the other side do not count
// as alive.
func (w *Network) Cut(noticed bool, nodes ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var ids []ring.NodeID
	for _, i := range nodes {
		ids = append(ids, ID(i))
	}
	w.noticed = noticed
	w.Network.Cut(ids...)
}

// Heal ends the cut.
func (w *Network) Heal() { w.Cut(false) }

// Hang has calls to a node end only with their time.
func (w *Network) Hang(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hang[ID(i)] = true
}

func (w *Network) handler(c peernet.Call) peer.Handler {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.handlers[c.To][c.Endpoint]
}

func (w *Network) fault(c peernet.Call) peernet.Fault {
	w.mu.Lock()
	defer w.mu.Unlock()
	return peernet.Fault{Lost: w.hang[c.To]}
}
