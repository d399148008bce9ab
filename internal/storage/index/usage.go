package index

// Usage is what the index has on the disk, in bytes.
type Usage struct {
	Logs    uint64 // of memtables that are not written to tables yet, without the keys that Flush fills them with
	Level0  uint64
	Base    uint64 // the level that level 0 is compacted into
	Tables  uint64 // of all levels
	Upper   uint64 // of all levels but the last
	Merging uint64 // of the tables that a merge has written so far
	// Level0Tables is the number of tables in level 0.
	Level0Tables int
}

// deepCompaction bounds what one compaction below the base level writes: a table and what it overlaps. Tables are twice as
// large from level to level; this is one of 32 MiB, as the third below the base level has them, and ten that it overlaps.
const deepCompaction = 384 << 20

// Reserve is what the index may still write without being given anything: the tables of its memtables, and after them the largest compactions.
// All inputs of a compaction stay until its output is there.
func (u Usage) Reserve() uint64 {
	merge := min(u.Tables, u.Level0+u.Base+deepCompaction)
	return 2*u.Logs + merge - min(merge, u.Merging)
}

// Usage measures what the index has on the disk. It also works while the index is being closed.
func (x *Index) Usage() Usage {
	u := x.tables()
	u.Logs, u.Merging = x.logs.size(), x.merging()
	return u
}

func (x *Index) tables() (u Usage) {
	for _, l := range x.db.Levels() {
		u.Upper = u.Tables
		u.Tables += uint64(l.Size)
		if l.Level == 0 {
			u.Level0, u.Level0Tables = uint64(l.Size), l.NumTables
		}
		if l.IsBaseLevel {
			u.Base = uint64(l.Size)
		}
	}
	return u
}
