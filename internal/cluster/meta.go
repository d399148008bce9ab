package cluster

import (
	"cmp"
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// digest is the first half of a SHA-256.
type digest [16]byte

func (d digest) zero() bool { return d == digest{} }

func (d digest) String() string { return fmt.Sprintf("%x", d[:4]) }

const (
	metaVersion = 3
	metaFields1 = 14 // of format 1
	metaFields2 = 15 // of format 2
	metaMax     = memberlist.MetaMaxSize
)

// meta is what every node says about itself in gossip. It travels in each alive message, so it is small.
type meta struct {
	Start    uint64 // this process's start id
	Name     string
	HTTPAddr string
	RPCAddr  string
	Zone     string
	Weight   int
	Epoch    uint64          // 0: no layout
	Layout   digest          // hash of the layout of that epoch
	Vote     digest          // hash voted for; with an epoch, the cluster id
	Founding digest          // hash of the settings that founders must share
	Progress epochs.Progress // of this node with the live epochs

	Capabilities Capabilities // of its program; since format 2
	Region       string       // empty for the default region; since format 3
}

func (m *meta) fields() []any {
	return []any{
		metaVersion, &m.Start, &m.Name, wire.Max(MaxAddress, &m.HTTPAddr), wire.Max(MaxAddress, &m.RPCAddr),
		wire.Max(MaxZone, &m.Zone), wire.Max(maxWeight, &m.Weight), &m.Epoch, &m.Layout, &m.Vote, &m.Founding,
		&m.Progress.Ack, &m.Progress.Sync, &m.Progress.SyncAck, &m.Capabilities, wire.Max(ring.MaxRegionName, &m.Region),
	}
}

// encode uses format 2 for a node without a region.
func (m *meta) encode() []byte {
	fields := m.fields()
	if m.Region == "" {
		fields[0], fields = 2, fields[:metaFields2]
	}
	return wire.Marshal(fields...)
}

func decodeMeta(b []byte) (m meta, err error) {
	if len(b) > metaMax {
		return m, fmt.Errorf("%w: node metadata of %d bytes", wire.ErrMalformed, len(b))
	}
	if err := wire.UnmarshalFormats(b, m.fields(), metaFields1, metaFields2); err != nil {
		return m, fmt.Errorf("node metadata: %w", err)
	}
	return m, checkNames(m.Name, cmp.Or(m.Region, ring.DefaultRegion))
}

// version reads a file's leading format version, which must be the one that this build writes.
func version(d *wire.Decoder, want int, what string) {
	if got := d.Uint(); d.Err() == nil && got != uint64(want) {
		d.Fail(fmt.Sprintf("%s of format %d, this version knows %d", what, got, want))
	}
}

// checkNames refuses names that no node can have been given.
func checkNames(names ...string) error {
	for _, name := range names {
		if err := checkName(name); err != nil {
			return fmt.Errorf("%w: name: %w", wire.ErrMalformed, err)
		}
	}
	return nil
}

// encodeMember appends the region only if the member names one. Older programs refuse such a member, as they must.
func encodeMember(m ring.Member) wire.Message {
	return wire.Marshal(memberFields(&m, m.Region != "")...)
}

func decodeMember(b wire.Message) (m ring.Member, err error) {
	all := len(memberFields(&m, true))
	if err := wire.Unmarshal(b, memberFields(&m, wire.NewDecoder(b).Array(all) == all)...); err != nil {
		return m, err
	}
	return m, checkNames(m.Name, m.RegionName())
}

func memberFields(m *ring.Member, region bool) []any {
	fields := []any{&m.ID, &m.Name, wire.Max(MaxZone, &m.Zone), wire.Max(maxWeight, &m.Weight)}
	if region {
		fields = append(fields, wire.Max(ring.MaxRegionName, &m.Region))
	}
	return fields
}
