package survey

import (
	"fmt"

	"github.com/dunlindb/dunlin/ring"
)

// Disk is a node's use of its disk, in bytes.
type Disk struct {
	Data int64 `json:"data"` // after compression
	Room int64 `json:"room"` // until the node refuses clients' values; negative beyond that
}

// Shortage names a node whose disk a change would fill.
type Shortage struct {
	Name       string
	Need, Room int64 // bytes
}

func (s Shortage) String() string {
	return fmt.Sprintf("%s needs about %d MiB more on its disk, and has room for %d MiB", s.Name, s.Need>>20, s.Room>>20)
}

// Shortages lists the members of a planned ring that lack room for the partitions which they gain. A node that reports no Disk has
// no shortage. Shortages is pure.
func (r Result) Shortages(then *ring.Ring) (short []Shortage) {
	if r.Epochs == nil {
		return nil
	}
	now := r.Epochs.Reading()
	var each int64
	for id, m := range r.Members {
		if m.Disk != nil && now.Owns(id) > 0 {
			each = max(each, m.Disk.Data/int64(now.Owns(id)))
		}
	}
	for _, m := range then.Members() {
		found, member := r.Members[m.ID]
		if !member {
			found = r.Waiting[m.ID]
		}
		if need := each * int64(len(ring.Gained(now, then, m.ID))); found.Disk != nil && need > max(found.Disk.Room, 0) {
			short = append(short, Shortage{m.Name, need, max(found.Disk.Room, 0)})
		}
	}
	return short
}
