package ring

import (
	"crypto/sha256"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
)

// The version is the first value of an encoded layout. A layout is on every disk and in every vote: an old version
// stays readable for as long as a cluster may hold it, and what version 1 can say is said in version 1.
const (
	layoutV1 = 1 // members only
	layoutV2 = 2 // and the table of primaries and Removed
	layoutV3 = 3 // and Buckets and Lineages, for which version 2 has empty places
	layoutV4 = 4 // and Strong
	layoutV5 = 5 // and the regions of members, and Regions
)

const (
	layoutV1Fields = 7
	layoutV2Fields = 11
	layoutV4Fields = 12
	layoutV5Fields = 14
	memberFields   = 4
	bucketNFields  = 2
)

// MaxLayout bounds the bytes of an encoded layout: 1 MiB for the table, and less than 0.5 MiB for all the rest.
const MaxLayout = 3 << 19

// version is the lowest that can say what is set.
func (l Layout) version() uint64 {
	switch {
	case l.HasRegions():
		return layoutV5
	case len(l.Strong) > 0:
		return layoutV4
	case len(l.Buckets) > 0 || len(l.Lineages) > 0:
		return layoutV3
	case len(l.Primaries) > 0 || len(l.Removed) > 0:
		return layoutV2
	}
	return layoutV1
}

// layoutFields returns the number of fields that a version has.
func layoutFields(version uint64) int {
	switch version {
	case layoutV1:
		return layoutV1Fields
	case layoutV2, layoutV3:
		return layoutV2Fields
	case layoutV4:
		return layoutV4Fields
	}
	return layoutV5Fields
}

// Encode returns the canonical encoding of a valid layout: two layouts that differ only in the order of members, or
// of removed ids, encode alike.
func (l Layout) Encode() []byte {
	e := wire.NewEncoder()
	defer e.Free()
	version := l.version()
	e.Array(layoutFields(version))
	e.Uint(version)
	e.Uint(l.Epoch)
	e.String(l.Cluster)
	e.Raw(l.ClusterID[:])
	e.Uint(uint64(l.Partitions))
	e.Uint(uint64(l.N))
	members := sorted(l.Members)
	e.Array(len(members))
	for _, m := range members {
		e.Array(memberFields)
		e.Raw(m.ID[:])
		e.String(m.Name)
		e.String(m.Zone)
		e.Uint(uint64(m.Weight))
	}
	if version > layoutV1 {
		l.encodeV2(e, members, version)
	}
	if version >= layoutV4 {
		e.Array(len(l.Strong))
		for _, bucket := range l.Strong {
			e.String(bucket)
		}
	}
	if version >= layoutV5 {
		l.encodeRegions(e, members)
	}
	return e.Copy()
}

// encodeRegions writes the region of each member, and then the regions that hold copies, all by their names.
func (l Layout) encodeRegions(e *wire.Encoder, members []Member) {
	e.Array(len(members))
	for _, m := range members {
		e.String(m.RegionName())
	}
	regions := l.HoldingRegions()
	e.Array(len(regions))
	for _, region := range regions {
		e.String(region)
	}
}

// decodeRegions reads what encodeRegions wrote, and refuses another spelling of the same.
func (l *Layout) decodeRegions(d *wire.Decoder) {
	d.ArrayOf(len(l.Members))
	for i := range l.Members {
		switch region := d.String(MaxRegionName); region {
		case "":
			d.Fail("a member without a region")
		case DefaultRegion:
		default:
			l.Members[i].Region = region
		}
	}
	for n := d.Array(MaxPrimaries); n > 0 && d.Err() == nil; n-- {
		l.Regions = append(l.Regions, d.String(MaxRegionName))
	}
	if len(l.Regions) == 0 {
		d.Fail("no region that holds copies")
	}
}

// encodeV2 writes the fields that version 1 does not have. The table is one byte a slot: the place of the member in the list.
func (l Layout) encodeV2(e *wire.Encoder, members []Member, version uint64) {
	number := numbers(members)
	table := make([]byte, len(l.Primaries))
	for at, id := range l.Primaries {
		table[at] = byte(number[id])
	}
	e.Raw(table)
	e.Array(len(l.Buckets))
	for _, b := range l.Buckets {
		e.Array(bucketNFields)
		e.String(b.Bucket)
		e.Uint(uint64(b.N))
	}
	if version == layoutV2 {
		e.Raw(make([]byte, 16))
	} else {
		e.Array(len(l.Lineages))
		for _, id := range l.Lineages {
			e.Raw(id[:])
		}
	}
	e.Array(len(l.Removed))
	for _, id := range slices.SortedFunc(slices.Values(l.Removed), NodeID.Compare) {
		e.Raw(id[:])
	}
}

// DecodeLayout reads what Encode wrote. The result is valid, and its members and removed ids are sorted. Errors wrap
// wire.ErrMalformed (not a layout, or a version that this release does not know) or ErrInvalid. The result
// shares no memory with b.
func DecodeLayout(b []byte) (Layout, error) {
	d := wire.NewDecoder(b)
	var l Layout
	fields := d.Array(2 * layoutV2Fields) // a later version is told by its number
	version := d.Uint()
	switch {
	case d.Err() != nil:
	case version < layoutV1 || version > layoutV5:
		d.Fail("unknown layout version")
	case fields != layoutFields(version):
		d.Fail("a layout with another number of fields than its version has")
	}
	l.Epoch = d.Uint()
	l.Cluster = d.String(MaxName)
	d.Fixed(l.ClusterID[:])
	l.Partitions = d.Count(MaxPartitions)
	l.N = d.Count(MaxN)
	l.Members = decodeMembers(d)
	if version > layoutV1 {
		l.decodeV2(d, version)
	}
	if version >= layoutV4 {
		for n := d.Array(MaxStrong); n > 0 && d.Err() == nil; n-- {
			l.Strong = append(l.Strong, d.String(MaxBucketName))
		}
	}
	if version >= layoutV5 {
		l.decodeRegions(d)
	}
	if d.Err() == nil && version != l.version() {
		d.Fail("a layout of a version of which it has nothing")
	}
	if err := d.Done(); err != nil {
		return Layout{}, err
	}
	if err := l.Validate(); err != nil {
		return Layout{}, err
	}
	l.Members = sorted(l.Members)
	return l, nil
}

func decodeMembers(d *wire.Decoder) []Member {
	n := d.Array(MaxMembers)
	members := make([]Member, 0, n)
	for range n {
		var m Member
		d.ArrayOf(memberFields)
		d.Fixed(m.ID[:])
		m.Name = d.String(MaxName)
		m.Zone = d.String(MaxName)
		m.Weight = d.Count(MaxWeight)
		if d.Err() != nil {
			break
		}
		members = append(members, m)
	}
	return members
}

// decodeV2 reads what encodeV2 wrote and refuses what it would have written otherwise, so that a layout has one
// encoding and one hash.
func (l *Layout) decodeV2(d *wire.Decoder, version uint64) {
	for i := 1; i < len(l.Members); i++ {
		if l.Members[i-1].ID.Compare(l.Members[i].ID) >= 0 {
			d.Fail("members that are not in the order of their ids")
		}
	}
	table := d.Raw(MaxPartitions * MaxN)
	if len(table) > 0 {
		l.Primaries = make([]NodeID, 0, len(table))
	}
	for _, i := range table {
		if int(i) >= len(l.Members) {
			d.Fail("a primary that is no member")
			break
		}
		l.Primaries = append(l.Primaries, l.Members[i].ID)
	}
	for range d.Array(MaxBucketN) {
		d.ArrayOf(bucketNFields)
		b := BucketN{Bucket: d.String(MaxBucketName), N: d.Count(MaxN)}
		if d.Err() != nil {
			break
		}
		l.Buckets = append(l.Buckets, b)
	}
	if version == layoutV2 {
		var none [16]byte
		if d.Fixed(none[:]); none != [16]byte{} {
			d.Fail("a lineage in a layout of version 2")
		}
	} else {
		for range d.Array(MaxLineages) {
			var id [16]byte
			if d.Fixed(id[:]); d.Err() != nil {
				break
			}
			l.Lineages = append(l.Lineages, id)
		}
	}
	if n := d.Array(MaxRemoved); n > 0 {
		l.Removed = make([]NodeID, n)
		for i := range l.Removed {
			d.Fixed(l.Removed[i][:])
			if i > 0 && l.Removed[i-1].Compare(l.Removed[i]) >= 0 {
				d.Fail("removed ids that are not in order")
			}
			if d.Err() != nil {
				break
			}
		}
	}
}

// Hash identifies the layout: the first 16 bytes of the SHA-256 of its canonical encoding.
func (l Layout) Hash() [16]byte {
	sum := sha256.Sum256(l.Encode())
	return [16]byte(sum[:16])
}
