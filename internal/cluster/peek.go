package cluster

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// glimpse is the state that a node has shown to peek.
type glimpse struct {
	body  *body              // nil: the node has sent none that this program can read
	nodes []*memberlist.Node // all that the node lists, also the dead ones
}

// peek fetches the state of the node at an IP address. It sends an empty state, so that node learns nothing of this process.
// Nodes of every release answer. conf is the configuration of this node's gossip.
func peek(ctx context.Context, conf memberlist.Config, addr string) (glimpse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*streamTimeout)
	defer cancel()
	conn, err := dialGossip(ctx, conf.Transport, addr)
	if err != nil {
		return glimpse{}, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	p := &peeker{conn: conn}
	conf.Transport, conf.Delegate, conf.Alive, conf.Merge, conf.Events, conf.Conflict = p, p, p, p, nil, nil
	conf.ProbeInterval, conf.GossipInterval, conf.PushPullInterval = 0, 0, 0
	list, err := memberlist.Create(&conf)
	if err != nil {
		return glimpse{}, err
	}
	_, err = list.Join([]string{addr})
	return p.glimpse, errors.Join(err, list.Shutdown())
}

// dialGossip opens a stream, over TCP if transport is nil. ctx must have a deadline.
func dialGossip(ctx context.Context, transport memberlist.Transport, addr string) (net.Conn, error) {
	if transport == nil {
		return (&net.Dialer{Timeout: streamTimeout}).DialContext(ctx, "tcp", addr)
	}
	deadline, _ := ctx.Deadline()
	return transport.DialTimeout(addr, min(streamTimeout, max(time.Until(deadline), time.Millisecond)))
}

// peeker is the delegate and the transport of a memberlist that has one connection, and lists no node, not even itself.
type peeker struct {
	glimpse
	conn net.Conn
}

func (p *peeker) NotifyMerge(nodes []*memberlist.Node) error {
	p.nodes = nodes
	return nil
}

func (p *peeker) MergeRemoteState(buf []byte, _ bool) {
	if b, err := decodeBody(buf); err == nil {
		p.body = b
	}
}

func (p *peeker) DialTimeout(string, time.Duration) (net.Conn, error) { return p.conn, nil }

func (*peeker) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 0, nil
}

func (*peeker) NotifyAlive(*memberlist.Node) error        { return errors.ErrUnsupported }
func (*peeker) NodeMeta(int) []byte                       { return nil }
func (*peeker) NotifyMsg([]byte)                          {}
func (*peeker) GetBroadcasts(int, int) [][]byte           { return nil }
func (*peeker) LocalState(bool) []byte                    { return nil }
func (*peeker) WriteTo([]byte, string) (time.Time, error) { return time.Time{}, errors.ErrUnsupported }
func (*peeker) PacketCh() <-chan *memberlist.Packet       { return nil }
func (*peeker) StreamCh() <-chan net.Conn                 { return nil }
func (*peeker) Shutdown() error                           { return nil }
