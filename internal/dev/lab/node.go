package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/dev/ailment"
	"github.com/dunlindb/dunlin/internal/dev/links"
	"github.com/dunlindb/dunlin/internal/node"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/transport"
	"github.com/dunlindb/dunlin/ring"
)

// controlFile is the descriptor of the socket that Launch passes to a node.
const controlFile = 3

// NodeDeps is for a process that Launch has started. It returns the world of a node whose links, disk and clock the laboratory controls.
// The node gossips at the address gossip, and passes requests for /lab/ on to the address lab. When ctx ends, its disk works for good.
func NodeDeps(ctx context.Context, lab, gossip string) (node.Deps, error) {
	l, machine := new(links.Links), new(ailment.Machine)
	context.AfterFunc(ctx, machine.EndStalls)
	control := os.NewFile(controlFile, "lab")
	orders := json.NewDecoder(control)
	if err := obey(orders, l, machine, control); err != nil {
		return node.Deps{}, fmt.Errorf("only dunlin dev --lab starts such a node: %w", err)
	}
	go func() {
		for obey(orders, l, machine, control) == nil {
		}
	}()
	packets, err := l.Gossip(gossip)
	if err != nil {
		return node.Deps{}, err
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: lab})
	own := new(disk)
	return node.Deps{
		Inspect: func(s *storage.Store, epochs func() *ring.Epochs) { own.store, own.epochs = s, epochs },
		Network: network{transport.TCP(), l},
		Now:     machine.Now,
		Tune: func(o *storage.Options, c *cluster.Config) {
			o.Commit, o.Probe, c.Transport = machine.Write, machine.Write, packets
		},
		Wrap: func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path == diskPath && web.IsLoopback(r.Host):
					own.ServeHTTP(w, r)
				case strings.HasPrefix(r.URL.Path, "/lab/"):
					proxy.ServeHTTP(w, r)
				default:
					next.ServeHTTP(w, r)
				}
			})
		},
	}, nil
}

func obey(orders *json.Decoder, l *links.Links, machine *ailment.Machine, confirm io.Writer) error {
	var o order
	if err := orders.Decode(&o); err != nil {
		return err
	}
	l.Set(o.Links)
	machine.Set(o.Ailments)
	_, err := confirm.Write([]byte{1})
	return err
}

// network dials through the links.
type network struct {
	transport.Network
	links *links.Links
}

func (n network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.links.Dial(ctx, addr, n.Network.Dial)
}
