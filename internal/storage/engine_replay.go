package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/names"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

// readPosition returns the saved position, and the version of the commit that set it: all changes up to this version are from frames
// before it.
func (s *engine) readPosition() (p position, version uint64, err error) {
	txn := s.index.Snapshot()
	defer txn.Discard()
	e, found, err := txn.Get(positionKey)
	if err != nil || !found {
		return position{}, 0, err
	}
	b := e.Value
	if len(b) != positionSize {
		return position{}, 0, errors.New("the position in the journal cannot be read")
	}
	return position{binary.BigEndian.Uint32(b), int64(binary.BigEndian.Uint64(b[4:])), binary.BigEndian.Uint64(b[12:])}, e.Version, nil
}

// replayJournal opens the journal, and tells the index what its tables do not have. lost: acknowledged writes may be missing, and the directory's
// marker says so.
func (s *engine) replayJournal() (lost bool, err error) {
	from, version, err := s.readPosition()
	if err != nil {
		return false, err
	}
	if from.next == 0 {
		if err := s.checkUpgraded(); err != nil {
			return false, err
		}
	}
	if err := s.dir.noticeEarlierReplay(s.index, from); err != nil {
		return false, err
	}
	s.inTables.Store(version)
	seed, err := s.dir.journalSeed(s.random())
	if err != nil {
		return false, err
	}
	j, err := openSegments(s.dir.journal(), seed, s.opt)
	if err != nil {
		return false, err
	}
	m := s.dir.marked()
	least := position{segment: m.TablesSegment, next: m.TablesFrame}
	next := from.segment + 1
	if ids := j.ids(); len(ids) > 0 {
		next = max(next, ids[len(ids)-1]+1)
	}
	suspect := func() error {
		if err := s.dir.suspect(); err != nil {
			return err
		}
		return s.dir.lostBefore(next, from.segment)
	}
	r := replay{
		j: j, to: s.index.Bulk(), from: from, ahead: s.index.Version() > version,
		least: least, loss: m.LossSegment, passed: m.PassedLossSegment, suspect: suspect,
	}
	// A power cut may have taken frames whose changes the tables have. Then the journal would not bring an index that went back as far again.
	onlyInTables := r.ahead && s.dir.Identity().Unsynced
	if onlyInTables {
		if err := suspect(); err != nil {
			return false, errors.Join(err, j.close())
		}
	}
	if err := r.run(); err != nil {
		return false, errors.Join(err, j.close())
	}
	if r.lost {
		s.log.Error("a part of the journal cannot be read, so this node repairs its data from its peers; check the disk", "op", "open")
	}
	r.lost = r.lost || onlyInTables
	j.next, j.saved = r.next, from
	j.synced.Store(r.next - 1) // all that was found was synced before
	if r.lost {
		j.next++ // until the tables are past the loss, each start is to find a hole, also one that can read everything
	}
	j.collector.needed, j.collector.checkpoint, j.collector.saved = from.segment, from.segment, position{from.segment, from.offset, max(from.next, 1)}
	if !r.mayGoOn() || j.resume(r.last) != nil {
		if err := j.begin(next); err != nil {
			return false, errors.Join(err, j.close())
		}
	}
	s.journal = j
	return r.lost, nil
}

// passDamage has the index write all that it was told to tables, now that the partitions are marked. No later start then reads the damaged
// part of the journal, which would mark them again after they were repaired.
func (s *engine) passDamage() {
	if err := errors.Join(s.flush(context.Background()), syncPath(s.dir.data())); err != nil {
		s.log.Warn("cannot flush the index after damage, so the next start may mark all partitions as damaged again; check the disk",
			"op", "open", "err", err)
	}
}

// replay tells the index the commits from a position on.
type replay struct {
	j        *journal
	to       *index.Bulk
	from     position
	next     uint64   // number of the frame that is to come
	lost     bool     // not all frames are there
	last     *segment // that was read
	headless bool     // last has no header
	ahead    bool     // the index's tables may refer to frames behind from, in the same segment
	least    position // the index's tables had all frames before it; zero: no journal is known to have been there
	loss     uint32   // see marker.LossSegment
	passed   uint32   // see marker.PassedLossSegment
	latest   extent   // the frame that was told last
	// suspect notes durably that frames are lost.
	suspect func() error
}

func (r *replay) run() error {
	defer r.to.Discard()
	r.next = max(r.from.next, 1)
	all := *r.j.segments.Load()
	if r.from.segment != 0 && all[r.from.segment] == nil || r.least.next != 0 && len(all) == 0 {
		if err := r.miss(); err != nil {
			return err
		}
	}
	for _, id := range r.j.ids() {
		g := all[id]
		if id < r.from.segment {
			size, err := g.file.Size()
			if err != nil {
				return err
			}
			g.end.Store(size)
			continue
		}
		if err := r.segment(g); err != nil {
			return fmt.Errorf("segment %d of the journal: %w", id, err)
		}
	}
	if err := r.end(); err != nil {
		return err
	}
	if ids := r.j.ids(); len(ids) > 0 && r.loss > ids[len(ids)-1] { // the start that found a loss did not get to begin its segment
		if err := r.miss(); err != nil {
			return err
		}
	}
	return r.to.Commit()
}

// mayGoOn reports whether commits may go on in the last segment. If each start began a segment, a process that is killed again and again would
// run out of file descriptors. The last frame may be damaged, or a power cut have taken some. If the index's tables refer to their values, nothing
// else may come to these places.
func (r *replay) mayGoOn() bool {
	ids := r.j.ids()
	return r.last != nil && r.last.id == ids[len(ids)-1] && !r.lost && !r.headless && r.last.end.Load() < segmentSize &&
		!(r.ahead && r.last.id == r.from.segment)
}

// miss notes that frames are lost. This must be on the disk before the index gets any frame behind them: once the index's tables have such a
// frame, no later start reads the place of the damage again.
func (r *replay) miss() error {
	if err := r.reachedTables(); err != nil {
		return err
	}
	if r.lost {
		return nil
	}
	r.lost = true
	return r.suspect()
}

// reachedTables returns an error if the index lacks frames that its tables once had. It may hold values then whose tombstones were reaped, and no mark
// would keep these from spreading.
func (r *replay) reachedTables() error {
	segment := r.from.segment
	if r.last != nil {
		segment = r.last.id
	}
	if r.next < r.least.next || segment < r.least.segment {
		return fmt.Errorf("the index has gone back: it had all before frame %d in segment %d, and the journal brings it to frame %d in segment %d",
			r.least.next, r.least.segment, r.next, segment)
	}
	return nil
}

// segment tells the index what a segment has.
func (r *replay) segment(g *segment) error {
	f := &frames{g: g, offset: segmentHeader}
	first, err := f.open()
	headless := errors.Is(err, io.EOF)
	if err != nil && !headless {
		return err
	}
	size, err := g.file.Size()
	if err != nil {
		return err
	}
	enters := func(id uint32) bool { return id == g.id || r.last != nil && r.last.id < id && id < g.id } // it may have been collected
	lost := !headless && first != r.next || enters(r.loss) || enters(r.passed)
	if headless {
		f.next, f.gap = r.next, true // segments before it may be lost
	}
	if g.id == r.from.segment {
		lost = size < r.from.offset
		f = &frames{g: g, offset: r.from.offset, next: r.next}
	}
	if lost {
		if err := errors.Join(r.miss(), r.salvageEnd()); err != nil {
			return err
		}
	}
	if headless && r.last != nil {
		if err := r.lookBehind(); err != nil {
			return err
		}
	}
	begin := f.offset
	r.last, r.headless = g, headless
	if err := r.frames(f); err != nil {
		return err
	}
	g.end.Store(f.offset)
	lost = f.blind > f.offset          // what is missing before a frame, its number tells
	if headless && f.offset == begin { // a crash while the segment was begun leaves nothing behind the header
		end, err := f.atEnd()
		if err != nil {
			return err
		}
		lost = lost || !end
	}
	if lost {
		return r.miss()
	}
	return nil
}

// frames tells the index what frames have.
func (r *replay) frames(f *frames) error {
	for {
		end := f.offset
		frame, err := f.read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if number := binary.BigEndian.Uint64(frame[8:]); number != r.next {
			if err := errors.Join(r.miss(), r.salvage(f.g, end, f.offset-int64(len(frame)))); err != nil {
				return err
			}
			r.next = max(r.next, number) // a start that could not read some frames has used their numbers again
		}
		r.next++
		r.latest = extent{record.Location{Segment: f.g.id, Offset: uint32(f.offset) - uint32(len(frame))}, len(frame)}
		if err := r.apply(frame, position{f.g.id, f.offset, r.next}); err != nil {
			return err
		}
	}
}

// salvageEnd is salvage for the end of the segment before: its last frame was not cut short, since later ones were committed.
func (r *replay) salvageEnd() error {
	if r.last == nil {
		return nil
	}
	size, err := r.last.file.Size()
	if err != nil {
		return err
	}
	return r.salvage(r.last, r.last.end.Load(), size)
}

// salvage tells the index the records of a damaged frame, which is somewhere between two offsets, up to the first record that does not prove
// itself: behind that, a value of a client could look like a record. A record of which only the value is damaged becomes an incomplete
// one, which counts otherwise in the sums: so exchanges find it, though nobody reads it.
func (r *replay) salvage(g *segment, from, to int64) error {
	if from >= to { // frames are missing, and nothing is left of them
		return nil
	}
	f := &frames{g: g}
	b, err := f.window(from, int(to-from))
	if err != nil {
		return err
	}
	for at := frameHeader; at < len(b); {
		c, err := parseChange(b[at:])
		if err != nil || !c.isRecord(record.Location{Segment: g.id, Offset: uint32(from) + uint32(at+c.payload)}) {
			return nil
		}
		key, value := bytes.Clone(c.key), bytes.Clone(c.value)
		if key[0] == spaceObject && !holds(key, value, b[at+c.payload:][:c.size]) {
			value = lostRecord(key)
		}
		if err := r.set(key, value); err != nil {
			return err
		}
		at += c.payload + c.size
	}
	return nil
}

// holds reports whether a record's value, which is in the journal, is whole. One without such a value has proven itself.
func holds(key, stored, value []byte) bool {
	h, payload, err := record.Decode(key, stored)
	if err != nil || !h.Journaled {
		return err == nil
	}
	ref, err := record.DecodeReference(payload)
	return err == nil && xxhash.Sum64(value) == ref.Sum
}

// lostRecord is what is left of a record whose value is lost.
func lostRecord(key []byte) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	vclock.Record{}.Encode(e)
	h := record.NewHeader(vclock.Record{}, vclock.Digest{}, true)
	h.Size = len(e.Bytes())
	return h.Encode(key, e.Bytes())
}

// apply tells the index one commit. Its changes may come to be in two transactions; then all are told again if this is cut short.
func (r *replay) apply(frame []byte, after position) error {
	err := changes(frame, func(c change) error {
		key, value := bytes.Clone(c.key), bytes.Clone(c.value)
		if c.kind == changeDelete {
			return r.delete(key)
		}
		return r.set(key, value)
	})
	if err != nil {
		return err
	}
	return setPosition(r.to.Set, after)
}

// set and delete give the index a change of a frame. If its key is a record's, they change the name, too. The index may commit between the
// two, so the name comes first and goes last.
func (r *replay) set(key, value []byte) error {
	if key[0] == spaceObject {
		if err := names.Set(r.to, key); err != nil {
			return err
		}
	}
	return r.to.Set(key, value)
}

func (r *replay) delete(key []byte) error {
	if err := r.to.Delete(key); err != nil || key[0] != spaceObject {
		return err
	}
	return names.Delete(r.to, key)
}

// noticeEarlierReplay durably distrusts the names if an earlier release has saved the position. Its replay derives no names, and it may
// have ended before it rewrote dunlin.json.
func (d *Dir) noticeEarlierReplay(x *index.Index, saved position) error {
	txn := x.Snapshot()
	defer txn.Discard()
	e, _, err := txn.Get(namedPositionKey)
	if err != nil || bytes.Equal(e.Value, encodePosition(saved)) {
		return err
	}
	if err := d.noticeInheritance(); err != nil || saved.next == 0 {
		return err
	}
	return d.vouchForNames(0)
}
