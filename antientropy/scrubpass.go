package antientropy

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

const (
	scrubFile    = "scrub" // a file of State. It may be lost: the pass then begins again
	scrubVersion = 1
	maxSuspects  = 1 << 20
)

// scrubPass is the progress of the scrub. It outlives a restart, since a pass over a large node takes days.
type scrubPass struct {
	checked time.Time // when the last complete pass began, or else the first start with a scrub
	began   time.Time
	ended   bool
	failed  bool // a partition could not be checked, so the pass is not complete

	journal     replica.JournalPlace // the next stretch
	lastSegment uint32
	suspects    map[uint32]int64 // by segment, the offset from which the journal proves nothing
	partition   int              // the next one, or the first after it that this node holds
}

func (p *scrubPass) encode() []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(10)
	e.Uint(scrubVersion)
	e.Int(p.checked.UnixMilli())
	e.Int(p.began.UnixMilli())
	e.Bool(p.ended)
	e.Bool(p.failed)
	e.Uint(uint64(p.journal.Segment))
	e.Int(p.journal.Offset)
	e.Uint(uint64(p.lastSegment))
	e.Uint(uint64(p.partition))
	e.Array(2 * len(p.suspects))
	for _, segment := range slices.Sorted(maps.Keys(p.suspects)) {
		e.Uint(uint64(segment))
		e.Int(p.suspects[segment])
	}
	return e.Copy()
}

func decodeScrubPass(b []byte) (p scrubPass, err error) {
	d := wire.NewDecoder(b)
	d.ArrayOf(10)
	if v := d.Uint(); d.Err() == nil && v != scrubVersion {
		d.Fail("unknown version")
	}
	segment := func() uint32 { return uint32(d.Count(math.MaxInt32)) }
	p.checked, p.began, p.ended, p.failed = time.UnixMilli(d.Int()), time.UnixMilli(d.Int()), d.Bool(), d.Bool()
	p.journal = replica.JournalPlace{Segment: segment(), Offset: d.Int()}
	p.lastSegment, p.partition = segment(), d.Count(ring.MaxNumbered)
	p.suspects = make(map[uint32]int64)
	for range groups(d, 2, maxSuspects) {
		id := segment()
		p.suspects[id] = d.Int()
	}
	return p, d.Done()
}

// loadScrub returns the pass that an earlier start has saved, or a new one.
func (s *Syncer) loadScrub() scrubPass {
	now := time.Now()
	pass := scrubPass{checked: now, began: now}
	if s.deps.State == nil {
		return pass
	}
	b, err := s.deps.State.Load(scrubFile)
	if err == nil && b == nil {
		return pass
	}
	var saved scrubPass
	if err == nil {
		saved, err = decodeScrubPass(b)
	}
	if err != nil {
		s.log.Warn("cannot read how far the scrub had come, so it begins again. This alone loses no data, and the directory can stay; "+
			"check the disk", "op", "scrub", "err", err)
		return pass
	}
	for _, t := range []*time.Time{&saved.checked, &saved.began} {
		*t = now.Add(min(0, t.Sub(now))) // the clock may have been ahead
	}
	return saved
}

func (s *Syncer) saveScrub(pass *scrubPass) {
	if s.deps.State == nil {
		return
	}
	if err := s.deps.State.Save(scrubFile, pass.encode()); err != nil {
		s.log.Debug("cannot store how far the scrub has come", "op", "scrub", "err", err) // a restart repeats some steps
	}
}
