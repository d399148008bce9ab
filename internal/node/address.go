package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
)

// advertised returns the host that others reach this node by, and its address for gossip, which takes no names.
func (n *Node) advertised(ctx context.Context) (host string, ip net.IP, err error) {
	host = givenHost(n.cfg)
	if host == "" {
		m, err := thisMachine()
		if err != nil {
			return "", nil, config.Problem("advertise", err)
		}
		own, err := m.ownAddress(ctx, n.cfg, n.dir)
		if err != nil {
			return "", nil, err
		}
		host = own.String()
		n.log.Info("chose the address for other nodes; --advertise sets another", "op", "start", "addr", host)
	}
	if ip = net.ParseIP(host); ip != nil {
		return host, ip, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil {
		return "", nil, config.Problem("advertise", fmt.Errorf("%q cannot be resolved (%w); give an address", host, err))
	}
	for _, candidate := range ips {
		if ip == nil || ip.To4() == nil && candidate.To4() != nil {
			ip = candidate
		}
	}
	return host, ip, nil
}

// givenHost returns --advertise, else the one host that the node listens on for other nodes, else "".
func givenHost(cfg config.Config) string {
	if cfg.Advertise != "" {
		return cfg.Advertise
	}
	for _, l := range []string{cfg.RPC, cfg.Gossip} {
		if host, _, err := net.SplitHostPort(l); err == nil && host != "" && !net.ParseIP(host).IsUnspecified() {
			return host
		}
	}
	return ""
}

// machine is what the choice of an address needs to know of the host.
type machine struct {
	name   string
	addrs  []netip.Addr // of its interfaces, in the system's order
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	source func(to netip.Addr) netip.Addr // of the route to an address; zero: there is no route
}

func thisMachine() (machine, error) {
	m := machine{lookup: net.DefaultResolver.LookupNetIP, source: sourceOfRoute}
	m.name, _ = os.Hostname() // without a name, the interfaces decide
	addrs, err := net.InterfaceAddrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			m.addrs = append(m.addrs, p.Addr())
		}
	}
	return m, err
}

// sourceOfRoute asks the kernel by connecting a UDP socket, which sends nothing.
func sourceOfRoute(to netip.Addr) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 1)))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// addressFile is a state file. It exists if the node chooses its address by the seeds, and holds the latest choice.
const addressFile = "address"

// ownAddress chooses the address of a node that listens on all interfaces.
//
// A member without addressFile has run with release 0.3, which ignored the seeds. It keeps that rule, because firewalls and
// certificates may allow only the address that it has had so far.
func (m machine) ownAddress(ctx context.Context, cfg config.Config, state cluster.State) (netip.Addr, error) {
	stored, err := state.Load(addressFile)
	if err == nil && stored == nil && cluster.HasLayout(state) {
		return m.guess(ctx)
	}
	own := m.bySeeds(ctx, cfg)
	if last, err := netip.ParseAddr(string(stored)); !own.IsValid() && err == nil && slices.Contains(m.addrs, last) {
		return last, nil // at boot, the seeds' names may not resolve yet
	}
	if text := own.String(); text != string(stored) { // a lost or damaged file is written anew, too
		if err := state.Save(addressFile, []byte(text)); err != nil {
			return own, config.Problem("data", err)
		}
	}
	if !own.IsValid() {
		return m.guess(ctx)
	}
	return own, nil
}

// bySeeds returns the node's own entry in the seeds if the machine has that address, else the source of the route to another
// seed, else the zero address.
func (m machine) bySeeds(ctx context.Context, cfg config.Config) netip.Addr {
	for _, s := range cfg.Seeds {
		if s.Name != cfg.Name {
			continue
		}
		for _, ip := range m.resolve(ctx, s) {
			if slices.Contains(m.addrs, ip) {
				return ip
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*lookupTimeout)
	defer cancel()
	for _, s := range cfg.Seeds {
		if s.Name == cfg.Name {
			continue
		}
		for _, ip := range m.resolve(ctx, s) {
			if from := m.source(ip); from.IsGlobalUnicast() {
				return from
			}
		}
	}
	return netip.Addr{}
}

const lookupTimeout = 2 * time.Second

// resolve returns a seed's addresses, those of IPv4 first. It leaves out loopback addresses, which Debian gives to a machine's
// own name, and link-local ones.
func (m machine) resolve(ctx context.Context, s config.Seed) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(s.Addr) // the settings were validated
	ips, _ := m.lookup(ctx, "ip", host)     // another seed may resolve
	var out []netip.Addr
	for _, ip := range ips {
		if ip.IsGlobalUnicast() {
			out = append(out, ip.Unmap())
		}
	}
	slices.SortStableFunc(out, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return out
}

// guess returns the IPv4 address of the machine's name, else its first IPv4 address, else its first IPv6 address.
func (m machine) guess(ctx context.Context) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	named, _ := m.lookup(ctx, "ip4", m.name) // many machines cannot resolve their name
	for _, ip := range slices.Concat(named, m.addrs) {
		if ip = ip.Unmap(); ip.Is4() && !ip.IsLoopback() {
			return ip, nil
		}
	}
	if i := slices.IndexFunc(m.addrs, netip.Addr.IsGlobalUnicast); i >= 0 {
		return m.addrs[i], nil
	}
	return netip.Addr{}, config.Problem("advertise", errors.New("no interface has an address that others could reach; give the host"))
}

// withPort joins the advertised host with the port that is listened on.
func withPort(host string, listen net.Addr) string {
	port := 0
	if a, ok := listen.(*net.TCPAddr); ok {
		port = a.Port
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}
