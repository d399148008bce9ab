package storage

// recordOverhead bounds what a record takes on the disk beyond its Contents.Bytes: its header, its name, and its frame in the journal.
const recordOverhead = 160

// Space estimates how a store uses its disk, in bytes.
type Space struct {
	Data int64 // of the records, after compression
	Room int64 // until clients' values are refused, once the garbage is collected; negative beyond that
	// Packing is the room that a byte of Contents takes, and Partitions the room of each partition. Both include the reserves that grow
	// with the index. They are zero until the store has counted its records after Open.
	Packing    float64
	Partitions []int64
}

// Space reads counters in memory.
func (s *Store) Space() Space {
	index, live := s.DataBytes()
	space := Space{Data: int64(index + live), Room: s.guard.Headroom()}
	held, known := s.Contents()
	if !known {
		return space
	}
	all, _ := s.journal.size()
	space.Room += max(0, all-int64(float64(live)/maxLiveUrgent))
	// Hints, logs of changes and replaced entries of the index do not move with a partition, and may be most of a small store.
	space.Data = min(space.Data, held.Bytes+recordOverhead*(held.Keys+held.Tombstones))
	reserves := min(s.guard.Raised(), 2*min(int64(index), space.Data))
	space.Packing = float64(space.Data+reserves) / float64(max(held.Bytes, 1))
	for p := 0; s.forest.tree(p) != nil; p++ {
		t := s.forest.tree(p)
		t.mu.Lock()
		space.Partitions = append(space.Partitions, int64(space.Packing*float64(t.contents.Bytes)))
		t.mu.Unlock()
	}
	return space
}
