package antientropy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// The scrub finds what no comparison of sums can: a record that was lost without a change of the sums, and damage that nobody has read
// yet. A pass checks the journal, and then recounts each partition.

const (
	// scrubDelay keeps the scrub away from a start, which has enough to read.
	scrubDelay = time.Minute
	// scrubSaveEvery bounds the progress that a killed node loses.
	scrubSaveEvery = 10 * time.Second
	// leastScrubStep is the least number of bytes that a step counts for. A recount stops the writers briefly, even of an empty partition.
	leastScrubStep = 64 << 10
)

func (s *Syncer) scrubLoop() {
	pass := s.loadScrub()
	s.noteChecked(pass.checked)
	var saved time.Time
	unsaved := false
	for pause := scrubDelay; sleep(s.ctx, pause) == nil; {
		if pause = time.Until(pass.began.Add(s.opt.ScrubEvery)); pass.ended && pause > 0 {
			continue
		}
		if pass.ended {
			pass = scrubPass{checked: pass.checked, began: time.Now()}
		}
		began := time.Now()
		read := max(s.scrubStep(s.ctx, &pass), leastScrubStep)
		pause = time.Duration(float64(read)/float64(s.opt.ScrubBytesPerSecond)*float64(time.Second)) - time.Since(began)
		if unsaved = !pass.ended && time.Now().Add(pause).Before(saved.Add(scrubSaveEvery)); !unsaved {
			s.saveScrub(&pass)
			saved = time.Now()
		}
	}
	if unsaved {
		s.saveScrub(&pass)
	}
}

// scrubStep takes a pass one step further, and returns the bytes that it read.
func (s *Syncer) scrubStep(ctx context.Context, pass *scrubPass) (read int64) {
	defer func() { s.metrics.scrubbed.Add(float64(read)) }()
	if pass.journal.Segment <= pass.lastSegment {
		return s.scrubJournal(ctx, pass)
	}
	e := s.deps.View.Epochs()
	if e == nil {
		return 0
	}
	held := e.Held(s.deps.Self)
	i := slices.IndexFunc(held, func(p int) bool { return p >= pass.partition })
	if i < 0 {
		if pass.ended, pass.suspects = true, nil; !pass.failed {
			pass.checked = pass.began
			s.noteChecked(pass.checked)
		}
		return 0
	}
	p := held[i]
	c, err := s.deps.Local.CheckPartition(ctx, p, pass.suspects)
	if err == nil && c.Damaged {
		err = s.queueDamaged(ctx, p)
	}
	if ctx.Err() != nil {
		return 0
	}
	if pass.partition = p + 1; err != nil {
		pass.failed = true
		s.log.Error("cannot read a partition to check it, so damage in it may go unnoticed; check the disk",
			"op", "scrub", "partition", p, "err", err)
	} else {
		s.metrics.recounted("scrub", c.Differences)
	}
	if c.Differences > 0 {
		s.log.Warn("a partition's checksums did not match its records, so it is compared with its peers; "+
			"if this repeats, check memory and disk", "op", "scrub", "partition", p, "corrected", c.Differences)
		for _, id := range s.others(e, p) {
			s.Kick(id)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scrub.Partition = p
	s.scrub.Partitions++
	s.scrub.Differences += int64(c.Differences)
	return c.Bytes
}

// scrubJournal checks the next stretch of the journal. Segments that are younger than the pass are left out, or a busy node would never
// reach the end.
func (s *Syncer) scrubJournal(ctx context.Context, pass *scrubPass) (read int64) {
	c, err := s.deps.Local.CheckJournal(ctx, pass.journal)
	if err != nil { // the node stops
		return 0
	}
	if pass.journal == (replica.JournalPlace{}) {
		pass.lastSegment = c.Newest
	}
	if c.Suspect != (replica.JournalPlace{}) {
		if pass.suspects == nil {
			pass.suspects = make(map[uint32]int64)
		}
		pass.suspects[c.Suspect.Segment] = c.Suspect.Offset
	}
	pass.journal = c.Next
	return c.Bytes
}

func (s *Syncer) noteChecked(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scrub.Checked = at
}

// scrubAge returns the age of the oldest check, in seconds.
func (s *Syncer) scrubAge() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.scrub.Checked).Seconds()
}

// inspect recounts a partition with all its values, if its tree is ready, and queues its damaged records for healing. It returns how
// many leaves were wrong.
func (s *Syncer) inspect(ctx context.Context, p int, cause string) (differences int, err error) {
	if _, ready := s.deps.Local.Root(p); ready {
		if differences, err = s.countAgain(ctx, p, cause); err != nil {
			return 0, fmt.Errorf("recounting: %w", err)
		}
	}
	return differences, s.queueDamaged(ctx, p)
}

// queueDamaged queues the corrupt and the incomplete records of a partition for healing.
func (s *Syncer) queueDamaged(ctx context.Context, p int) error {
	own := newLocalList(s.deps.Local, span{partition: p, leaf: replica.AllLeaves}, func(k *replica.KeyEntry) { s.noteDamage(p, k) })
	for {
		k, err := own.peek(ctx)
		if err != nil {
			return fmt.Errorf("listing: %w", err)
		}
		if k == nil {
			return nil
		}
		own.page = nil
	}
}
