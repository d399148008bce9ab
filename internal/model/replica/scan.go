package replica

// LeafSet is a set of the leaves of a partition.
type LeafSet [Leaves / 8]byte

// Add puts a leaf into the set.
func (s *LeafSet) Add(leaf int) { s[leaf/8] |= 1 << (leaf % 8) }

// Has reports whether a leaf is in the set.
func (s *LeafSet) Has(leaf int) bool { return s[leaf/8]&(1<<(leaf%8)) != 0 }

// Range is a part of a partition: the keys of some leaves between two cursors.
type Range struct {
	Partition int
	Leaves    LeafSet
	After     Cursor // exclusive
	Until     Cursor // inclusive; the zero value is the end of the partition
}

// JournalPlace is an offset in a segment of a store's journal. The zero value is before all segments.
type JournalPlace struct {
	Segment uint32
	Offset  int64
}

// JournalCheck is the result of checking a stretch of a journal.
type JournalCheck struct {
	Next    JournalPlace // where the next check begins
	Newest  uint32       // the segment that is being written
	Bytes   int64        // read
	Suspect JournalPlace // nothing is proven from here to the end of this segment; zero: all was intact
}

// PartitionCheck is the result of checking a partition.
type PartitionCheck struct {
	Bytes       int64 // read
	Differences int   // leaf sums that were wrong, and are corrected
	Damaged     bool  // some record is corrupt or incomplete
}
