package survey

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// margin covers partitions of uneven size, and what the index needs while it takes many keys.
const margin = 1.2

// Disk is a node's use of its disk, in bytes.
type Disk struct {
	Data int64 `json:"data"` // after compression
	Room int64 `json:"room"` // until the node refuses clients' values; negative beyond that
	// Groups has first the partitions that all buckets share, then those of each bucket with its own n. Their bytes include the reserves
	// that the store keeps for them. Without Groups, Data counts as evenly spread.
	Groups []Group `json:"groups,omitempty"`
}

// Group is what a node holds of Q partitions that have the same buckets.
type Group struct {
	Whole  int   `json:"whole"`            // partitions that the node serves reads of
	Bytes  int64 `json:"bytes"`            // of these partitions
	Copied int64 `json:"copied,omitempty"` // bytes of the partitions that the node gains in the change under way
}

// Shortage names a node whose disk a change would fill.
type Shortage struct {
	Name       string
	Need, Room int64 // bytes
}

func (s Shortage) String() string {
	need := (s.Need + 1<<20 - 1) >> 20
	return fmt.Sprintf("%s needs about %d MiB more on its disk, and has room for %d MiB", s.Name, need, s.Room>>20)
}

// Shortages lists the members of a planned ring that lack room for the partitions which they gain, by name. What a member loses does not
// count, because the member drops it only after the change. A node that reports no Disk has no shortage. Shortages is pure.
func (r Result) Shortages(then *ring.Ring) []Shortage {
	if r.Epochs == nil {
		return nil
	}
	return r.shortages(then, r.partitionBytes(then))
}

// BucketShortages is Shortages for another n of a bucket. No report has the size of a bucket that still shares its partitions, so the
// caller estimates the bytes of each partition.
func (r Result) BucketShortages(then *ring.Ring, bucket string, each float64) []Shortage {
	if r.Epochs == nil {
		return nil
	}
	sizes := r.partitionBytes(then)
	if first, _ := then.PartitionsOf(bucket); first >= r.Epochs.Partitions() {
		sizes[first/then.Q()] = each
	}
	return r.shortages(then, sizes)
}

func (r Result) shortages(then *ring.Ring, sizes []float64) (short []Shortage) {
	for _, m := range then.Members() {
		disk := r.diskOf(m)
		if disk == nil {
			continue
		}
		if need, room := int64(margin*r.toReceive(then, m.ID, disk, sizes)), max(disk.Room+r.freed(then, m.ID, disk), 0); need > room {
			short = append(short, Shortage{m.Name, need, room})
		}
	}
	slices.SortFunc(short, func(a, b Shortage) int { return cmp.Compare(a.Name, b.Name) })
	return short
}

// toReceive returns the bytes that a node lacks of its partitions in then.
func (r Result) toReceive(then *ring.Ring, id ring.NodeID, disk *Disk, sizes []float64) (bytes float64) {
	copied := r.copied(id, disk)
	for _, p := range ring.Gained(r.Epochs.Reading(), then, id) {
		bytes += max(0, sizes[p/then.Q()]-copied[p])
	}
	return bytes
}

// freed returns the bytes that a full node drops at once, because a new member of then relieves it.
func (r Result) freed(then *ring.Ring, id ring.NodeID, disk *Disk) (bytes int64) {
	if disk.Room >= 0 || len(then.Members()) <= len(r.Epochs.Newest().Members()) {
		return 0
	}
	for p, copied := range r.copied(id, disk) {
		if !then.IsPrimary(p, id) {
			bytes += int64(copied)
		}
	}
	return bytes
}

// copied estimates the bytes that a node has of each partition which it gains in the change under way.
func (r Result) copied(id ring.NodeID, disk *Disk) map[int]float64 {
	gained, q := ring.Gained(r.Epochs.Reading(), r.Epochs.Newest(), id), r.Epochs.Q()
	inGroup, bytes := map[int]float64{}, map[int]float64{}
	for _, p := range gained {
		inGroup[p/q]++
	}
	for _, p := range gained {
		if p/q < len(disk.Groups) {
			bytes[p] = float64(disk.Groups[p/q].Copied) / inGroup[p/q]
		}
	}
	return bytes
}

// partitionBytes returns the average size of a partition in each group.
func (r Result) partitionBytes(then *ring.Ring) []float64 {
	sizes := make([]float64, max(then.Partitions(), r.Epochs.Partitions())/then.Q())
	for g := range r.Epochs.Partitions() / then.Q() {
		var sum Group
		for id, m := range r.Members {
			var held Group
			switch {
			case m.Disk == nil:
			case len(m.Disk.Groups) == 0:
				held = Group{Whole: r.Epochs.Reading().Owns(id), Bytes: m.Disk.Data}
			case g < len(m.Disk.Groups):
				held = m.Disk.Groups[g]
			}
			if held.Whole > 0 {
				sum.Whole, sum.Bytes = sum.Whole+held.Whole, sum.Bytes+held.Bytes
			}
		}
		sizes[g] = float64(sum.Bytes) / float64(max(sum.Whole, 1))
	}
	return sizes
}

// diskOf finds a waiting node also by its name, because the plan of a join makes up an id.
func (r Result) diskOf(m ring.Member) *Disk {
	if found, member := r.Members[m.ID]; member {
		return found.Disk
	}
	if found, waits := r.Waiting[m.ID]; waits {
		return found.Disk
	}
	for _, found := range r.Waiting {
		if found.Name == m.Name {
			return found.Disk
		}
	}
	return nil
}
