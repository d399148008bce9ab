package diskguard

const (
	// A segment of the journal takes a 256th of the disk, within these bounds.
	leastSegment = 4 << 20
	MostSegment  = 64 << 20
	// The reserve for tombstones is at most half of MinFree, so it takes no room from clients. A small disk may keep up to smallGrowth.
	smallGrowth = 64 << 20
	// ShortMargin is the most headroom, in bytes, with which a disk that takes all writes is short.
	ShortMargin = 1 << 30
)

// Segment returns the size at which a segment of the journal ends, in bytes. The guard keeps the room to collect one.
func (g *Guard) Segment() int64 {
	total := g.total.Load()
	if total == 0 {
		return MostSegment
	}
	return int64(min(max(total/256, leastSegment), MostSegment))
}

// Mark returns the free space below which a level is reached. The first three marks are at least MinFree, a half and a quarter of it.
// Each mark also leaves room for the work that goes on below it.
func (g *Guard) Mark(level Level) uint64 {
	var least uint64
	switch level {
	case Nothing:
		return g.reserve.Load() + g.floor/12
	case NoUpkeep:
		return g.Mark(Nothing) + min(uint64(g.Segment()), g.total.Load())
	case NoDelete:
		least = g.Mark(NoUpkeep) + g.floor/4 // a memtable and its table
	case NoReplica:
		least = g.Mark(NoDelete) + min(g.growth.Load(), max(smallGrowth, g.minFree.Load()/2)) + g.minFree.Load()/16
	default:
		least = g.Mark(NoReplica) + g.floor/2
	}
	return max(least, g.minFree.Load()>>(level-1))
}

// Raised returns how many bytes the first mark lies above MinFree, because of the reserves for the index and for tombstones.
func (g *Guard) Raised() int64 { return int64(g.Mark(NoClient)) - int64(g.minFree.Load()) }

// levelNow counts the marks that the available space is below. One of the first three, once passed, counts until a tenth more is free.
func (g *Guard) levelNow(old Level) Level {
	level, available := Free, g.Available()
	for l := NoClient; l <= Nothing; l++ {
		mark := int64(g.Mark(l))
		if old >= l && l <= NoDelete {
			mark += int64(g.minFree.Load()>>(l-1)) / 10
		}
		if available < mark {
			level = l
		}
	}
	return level
}

// Headroom returns the bytes that are left until clients' writes are refused. It may be negative.
func (g *Guard) Headroom() int64 { return g.Available() - int64(g.Mark(NoClient)) }

// Low reports whether the headroom is below half of MinFree. It measures if a measurement is due.
func (g *Guard) Low() bool {
	g.refresh()
	return g.total.Load() > 0 && g.Headroom() < int64(g.minFree.Load()/2)
}

// Short reports whether the disk refuses clients' writes, or is Low with less than ShortMargin left. A large disk that has begun to refuse
// may need more than ShortMargin before it takes writes again. Short measures if a measurement is due.
func (g *Guard) Short() bool { return g.Low() && (g.Headroom() < ShortMargin || g.Level() > Free) }
