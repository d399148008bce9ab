package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dunlindb/dunlin/ring"
)

// Limits of what a node may say about itself: all of it must fit into one gossip metadata message.
const (
	MaxName    = 64  // bytes of a node's or a cluster's name
	MaxZone    = 64  // bytes of a zone
	MaxAddress = 100 // bytes of an advertised address
	maxSeeds   = 256
	maxWeight  = ring.MaxWeight
)

// State keeps small named files. Storage supplies it.
type State interface {
	// Load returns what Save stored under the name, or nil and no error when there is nothing. For a file that was stored and is gone, the
	// error wraps fs.ErrNotExist.
	Load(name string) ([]byte, error)
	// Save replaces the file atomically and has fsynced it when it returns nil.
	Save(name string, data []byte) error
}

// Seed is one entry of the seeds list. Name is empty when the list gives only an address.
type Seed struct {
	Name string
	Addr string // host:port of the gossip listener
}

const (
	probeInterval  = time.Second            // how often one peer is probed
	probeTimeout   = 500 * time.Millisecond // how long a probe may take
	refuteTimeout  = time.Second            // how long a peer may take to refute the report of its death
	rejoinInterval = 5 * time.Second        // how often lost peers are sought, ± a fifth
	streamTimeout  = 2 * time.Second        // one connection attempt or state exchange
	leaveTimeout   = 2 * time.Second        // how long Stop tries to say goodbye
	nameGrace      = 15 * time.Second       // how long another live node may hold this node's name before that is fatal
	replaceGrace   = 30 * time.Second       // how long a node with --replace waits for members to call before it founds a cluster
	persistDelay   = time.Second            // peers are written at most this often
)

// Config is what New needs. Fields without a comment are the settings of the same name.
type Config struct {
	Self    ring.NodeID
	Name    string
	Cluster string
	Secret  string   // of what this node says; empty: gossip is neither encrypted nor authenticated
	Accept  []string // more secrets that other nodes may use; an empty one admits nodes without a secret
	Region  string   // empty: the default region, which a node joins only if a member is in it
	Zone    string
	Weight  int

	N          int // replicas of a cluster that this node founds
	Partitions int // partitions of a cluster that this node founds

	HTTPAddr string // advertised host:port, at most MaxAddress bytes
	RPCAddr  string // advertised host:port, at most MaxAddress bytes

	GossipBind  string // host:port to listen on, TCP and UDP
	AdvertiseIP net.IP // nil: found from the host name and the interfaces
	Seeds       []Seed // empty: a cluster of one
	// Transport replaces memberlist's sockets on GossipBind.
	Transport memberlist.Transport

	// Hide takes capabilities from what this node says of its program, so that others take it for an older one. A node that
	// does not sync its writes hides CapStrong.
	Hide Capabilities
	// Replace: take the place of the member that has this node's name and does not answer.
	Replace bool
	// Heals: the node runs with --heal-after. It admits no new node while a member is down, and ends open votes on removals.
	Heals bool
	// CheckDisk may refuse a new node that the next layout would add. Heals requires it.
	CheckDisk func(ctx context.Context, node ring.Member, next ring.Layout) error
	// MayVote returns nil once the node is sure that its directory is the latest one; nil: it always is.
	MayVote func() error
	// Prepare makes this node ready for an epoch before any operation goes by it; nil: nothing is to be done. It may be
	// called again for the same epoch, and at the next start.
	Prepare func(context.Context, *ring.Epochs) error
	// Incomplete returns nil once the node holds everything that is its own in the newest epoch, or what it lacks; nil:
	// never anything.
	Incomplete func(*ring.Epochs) error
	// HandedOver is asked of a node that the others let go. It returns nil once they know all that only this node may know beside
	// the keys. It must not block; nil: there is nothing.
	HandedOver func() error

	Fresh  bool // the data directory was created by this start: only advice depends on it, decisions on what State holds
	State  State
	Logger *slog.Logger // nil: slog.Default
	Rand   *rand.Rand   // seeds the rejoin loop's jitter, read by New only; nil: seeded by the system
}

func checkName(name string) error {
	if name == "" {
		return errors.New("empty")
	}
	if len(name) > MaxName {
		return fmt.Errorf("longer than %d bytes", MaxName)
	}
	for _, r := range name {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', r == '.', r == '_', r == '-':
		default:
			return fmt.Errorf("%q: want letters, digits, '.', '_' or '-'", name)
		}
	}
	return nil
}

// validate names the setting in every error. Partitions and N are judged by the layout that they would make.
func (c *Config) validate() error {
	if c.Self == (ring.NodeID{}) {
		return errors.New("cluster: no node id")
	}
	if c.State == nil {
		return errors.New("cluster: no State")
	}
	if err := checkName(c.Name); err != nil {
		return fmt.Errorf("node name: %w", err)
	}
	if err := checkName(c.Cluster); err != nil {
		return fmt.Errorf("cluster name: %w", err)
	}
	if c.Zone != "" {
		if err := checkName(c.Zone); err != nil {
			return fmt.Errorf("zone: %w", err)
		}
	}
	if c.Weight < 1 || c.Weight > maxWeight {
		return fmt.Errorf("weight %d, want 1 to %d", c.Weight, maxWeight)
	}
	for _, a := range []struct{ setting, addr string }{{"HTTP", c.HTTPAddr}, {"RPC", c.RPCAddr}} {
		if len(a.addr) > MaxAddress {
			return fmt.Errorf("advertised %s address %q is longer than %d bytes", a.setting, a.addr, MaxAddress)
		}
	}
	if len(c.Seeds) > maxSeeds {
		return fmt.Errorf("%d seeds, at most %d", len(c.Seeds), maxSeeds)
	}
	for _, s := range c.Seeds {
		if s.Name != "" && checkName(s.Name) != nil {
			return fmt.Errorf("seed %q: bad name", s.Name)
		}
	}
	l := (&voteBody{Cluster: c.Cluster, Partitions: c.Partitions, N: c.N, Founders: []ring.Member{c.self()}}).layout()
	if err := l.Validate(); err != nil {
		return fmt.Errorf("settings make no valid layout: %w", err)
	}
	return nil
}

func (c *Config) self() ring.Member {
	return ring.Member{ID: c.Self, Name: c.Name, Zone: c.Zone, Weight: c.Weight, Region: c.region()}
}

// listed returns the names in the seeds list, sorted, and whether this node's own is one of them.
func (c *Config) listed() (names []string, self bool) {
	for _, s := range c.Seeds {
		if s.Name != "" {
			names = append(names, s.Name)
			self = self || s.Name == c.Name
		}
	}
	return sortedUnique(names), self
}
