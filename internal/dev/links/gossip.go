package links

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// Gossip listens on addr, an IP address with a port. The packets and connections of the result follow the table.
func (l *Links) Gossip(addr string) (memberlist.Transport, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("gossip address: %w", err)
	}
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{at.Addr().String()}, BindPort: int(at.Port()), Logger: log.Default(),
	})
	if err != nil {
		return nil, err
	}
	return gossip{t, l, at}, nil
}

// gossip embeds the interface, not the type, so that memberlist finds no other way to send.
type gossip struct {
	memberlist.Transport
	links *Links
	at    netip.AddrPort
}

func (g gossip) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return g.at.Addr().AsSlice(), int(g.at.Port()), nil
}

func (g gossip) WriteTo(b []byte, addr string) (time.Time, error) {
	switch link, _ := g.links.get(addr); {
	case link.Out.Cut:
	case link.Out.Delay == 0:
		return g.Transport.WriteTo(b, addr)
	default:
		b = bytes.Clone(b)
		time.AfterFunc(link.Out.Delay, func() { _, _ = g.Transport.WriteTo(b, addr) }) // a packet may get lost
	}
	return time.Now(), nil
}

func (g gossip) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return g.links.Dial(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
}
