// Package changelog keeps, for each bucket that can be followed, a log of the keys whose local copy has changed. The logs live in the
// store's index, and their entries in the commits of the records. DESIGN.md has the rules.
package changelog

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/index"
)

// Writer takes the changes of one transaction.
type Writer interface {
	Set(key, value []byte) error
	Delete(key []byte) error
}

// Deps are what the logs need of their store. All are required.
type Deps struct {
	// View runs a function on a snapshot that shows all commits that have returned.
	View func(func(index.Txn) error) error
	// Update commits what a function writes and the entries that it adds, and settles these.
	Update func(func(Writer, *Commit) error) error
	// Exclusive runs a function while no commit of records is under way.
	Exclusive func(context.Context, func()) error
	// Sync makes all commits durable.
	Sync func() error
	// Vouch stores whether the next start may trust the heads.
	Vouch func(bool) error
	// Healthy returns an error if the index may show a commit that is not durable.
	Healthy func() error
	// HadRecords reports whether the store has, or ever had, records of a bucket.
	HadRecords func(bucket string) bool
	// Expiries calls visit for the next records of a walk that have expiries, until visit returns false or the store has read enough
	// for one step. It returns the place of the next step, or nil at the end of the pass.
	Expiries func(bucket string, at Walk, visit func(Expiring) bool) (next []byte, err error)
	// Full reports whether the disk is too full for clients' writes.
	Full func() bool
	// Room returns how many bytes all logs may take together.
	Room func() int64
	// Logged is told of each new entry, and with an empty key of any other change of a log. It must not block.
	Logged func(bucket, key string)

	Now    func() time.Time
	Passed func(now int64) int64 // returns the latest Unix milliseconds up to now that have surely passed
	Random func() uint64         // never 0
	Log    *slog.Logger
}

// Set is the logs of one store. Its methods are safe for concurrent use.
type Set struct {
	deps    Deps
	started time.Time
	logs    atomic.Pointer[map[string]*log]          // copied on write, under maintenance
	wanted  atomic.Pointer[map[string]time.Duration] // of Keep; nil: done
	wake    chan struct{}                            // for Run

	// maintenance is a lock for all work but that of a Commit. It is taken before mu.
	maintenance chan struct{}
	epochs      Epochs
	sweepFrom   []byte // from this key on, entries of logs that have ended may exist; nil: none do

	mu       sync.Mutex
	open     []uint64      // the tickets of commits that have numbers and are not settled, ascending
	tickets  uint64        // the last one given
	settled  chan struct{} // closed when the next commit settles; nil: nobody waits
	recent   recent
	appended uint64

	prefixBytes int // of the prefixes that all logs track
}

// log is the log of one bucket. Set.mu guards its fields.
type log struct {
	bucket string
	head
	unsaved bool      // the head has a change that must be durable before a scan answers
	saved   uint64    // Last, as the head on the disk has it
	warned  time.Time // when a trim for room was last logged; Set.maintenance guards it
	giving  uint64    // the last number that Commit.Write has given
	pinned  uint64    // no later entry replaces one up to this number

	nextAlarm alarm // no alarm precedes it
	overdue   bool  // the log cannot turn its due alarms into entries now
	prefixes  prefixes
}

// longestKeep applies to a log whose head was unreadable, until the node names its buckets.
const longestKeep = 30 * 24 * time.Hour

// Open loads the logs, and begins a run in each. Unless whole is set, they may lack entries, and begin anew. The store must not commit
// records before Open has returned. If the disk has no room for the heads, the logs answer no scan until it has.
func Open(d Deps, whole bool) (*Set, error) {
	s := &Set{deps: d, started: d.Now(), wake: make(chan struct{}, 1), maintenance: make(chan struct{}, 1)}
	s.sweepFrom = []byte{SpaceEntry}
	logs := map[string]*log{}
	err := d.View(func(txn index.Txn) error {
		return txn.Each([]byte{SpaceHead}, func(k, v []byte) error {
			l, err := s.load(txn, k, v, whole)
			logs[l.bucket] = l
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	s.logs.Store(&logs)
	if s.save() != nil {
		return s, d.Vouch(false) // later entries would pass for those of the last run
	}
	return s, nil
}

func (s *Set) load(txn index.Txn, k, v []byte, whole bool) (*log, error) {
	l := &log{bucket: string(k[1:]), unsaved: true}
	var damage error
	if l.head, damage = decodeHead(k, v); damage != nil {
		l.Keep = longestKeep
	}
	err := l.each(txn, l.Last+1, func(e entry, bad error) bool {
		if bad != nil {
			damage = bad
		} else {
			l.Last, l.Bytes = e.number, l.Bytes+int64(EntrySize(len(e.key)))
		}
		return true
	})
	if whole && damage == nil {
		l.beginRun(s.deps.Random())
		if l.Alarms.ID == 0 { // release 0.4 may have forgotten expiries that followers still lack
			l.Alarms = alarms{ID: s.deps.Random(), Walk: Walk{Pass: Headers}}
		}
		return l, err
	}
	s.deps.Log.Info("the log of a bucket's changes may have a gap, so its followers start over", "op", "changes", "bucket", l.bucket)
	l.membership = membership{} // members may have changed unnoticed
	l.abandon(s.deps.Random(), s.deps.Random(), s.now())
	l.Alarms = s.newAlarms(true)
	return l, err
}

// each calls fn for the entries from a number on, until it returns false. bad is set for an entry that cannot be read.
func (h *head) each(txn index.Txn, from uint64, fn func(e entry, bad error) bool) error {
	it := txn.Iterate(entryPrefix(h.ID), entryKey(h.ID, from))
	defer it.Close()
	for ; it.Valid(); it.Next() {
		stored, err := it.Entry()
		if err != nil {
			return err
		}
		if !fn(decodeEntry(it.Key(), stored.Value)) {
			break
		}
	}
	return nil
}

// Has reports whether a bucket has a log. It takes no lock.
func (s *Set) Has(bucket string) bool { return s.of(bucket) != nil }

func (s *Set) of(bucket string) *log { return (*s.logs.Load())[bucket] }

// all returns the logs in the order of their buckets.
func (s *Set) all() []*log {
	return slices.SortedFunc(maps.Values(*s.logs.Load()), func(a, b *log) int { return strings.Compare(a.bucket, b.bucket) })
}

func (s *Set) now() int64 { return s.deps.Now().UnixMilli() }

func (s *Set) headOf(l *log) head {
	s.mu.Lock()
	defer s.mu.Unlock()
	return l.head
}

// maintaining runs fn under the lock of maintenance.
func (s *Set) maintaining(ctx context.Context, fn func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case s.maintenance <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.maintenance }()
	return fn()
}

// change changes a head in memory. No scan answers until save has stored it.
func (s *Set) change(l *log, fn func(*head)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn(&l.head)
	l.unsaved = true
	s.rouse() // in case the caller cannot save it
}

// save makes the changed heads durable.
func (s *Set) save() error {
	s.mu.Lock()
	changed := slices.DeleteFunc(s.all(), func(l *log) bool { return !l.unsaved })
	s.mu.Unlock()
	if len(changed) == 0 {
		return nil
	}
	for some := range slices.Chunk(changed, headsAtOnce) {
		if err := s.writeHeads(some...); err != nil {
			return fmt.Errorf("store the logs of changes: %w", err)
		}
	}
	if err := s.deps.Sync(); err != nil {
		return err
	}
	if err := s.deps.Vouch(true); err != nil {
		return err
	}
	for _, l := range changed {
		s.mu.Lock()
		l.unsaved = false
		s.mu.Unlock()
		s.deps.Logged(l.bucket, "")
	}
	s.rouse()
	return nil
}

// headsAtOnce heads of the largest size fit a transaction.
const headsAtOnce = 8

func (s *Set) writeHeads(logs ...*log) error {
	return s.deps.Update(func(w Writer, _ *Commit) error {
		for _, l := range logs {
			if err := s.writeHead(w, l, s.headOf(l)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Set) writeHead(w Writer, l *log, h head) error {
	k, v, err := encodeHead(l.bucket, h)
	if err != nil {
		return err
	}
	s.mu.Lock()
	l.saved = h.Last
	s.mu.Unlock()
	return w.Set(k, v)
}

// Keep makes the set log exactly these buckets, each with the time for which its entries stay. After an error, Run goes on trying.
func (s *Set) Keep(ctx context.Context, keep map[string]time.Duration) error {
	s.wanted.Store(&keep)
	err := s.maintaining(ctx, func() error { return s.reconcile(ctx) })
	if err != nil {
		s.rouse()
	}
	return err
}

// reconcile does what the last call of Keep has asked for, and saves the heads.
func (s *Set) reconcile(ctx context.Context) error {
	wanted := s.wanted.Load()
	if wanted == nil {
		return s.save()
	}
	keep := *wanted
	for _, l := range s.all() {
		if d, stays := keep[l.bucket]; !stays {
			if err := s.end(l); err != nil {
				return err
			}
		} else if d != s.headOf(l).Keep {
			s.change(l, func(h *head) { h.Keep = d })
		}
	}
	if added := slices.DeleteFunc(slices.Sorted(maps.Keys(keep)), s.Has); len(added) > 0 {
		if err := s.deps.Exclusive(ctx, func() { s.begin(added, keep) }); err != nil {
			return err
		}
	}
	s.wanted.CompareAndSwap(wanted, nil)
	return s.save()
}

// begin adds logs. No commit of records is under way.
func (s *Set) begin(buckets []string, keep map[string]time.Duration) {
	logs := maps.Clone(*s.logs.Load())
	for _, bucket := range buckets {
		l := &log{bucket: bucket, head: head{ID: s.deps.Random(), Keep: keep[bucket], Unbroken: true}, unsaved: true}
		records := s.deps.HadRecords(bucket)
		if l.Alarms = s.newAlarms(records); records {
			l.HorizonTime = s.now()
		}
		l.beginRun(s.deps.Random())
		s.noteEpochs(l)
		logs[bucket] = l
	}
	s.logs.Store(&logs)
}

// end removes a log. The head goes first: a start must not find it after a write that has no entry.
func (s *Set) end(l *log) error {
	if err := s.deps.Update(func(w Writer, _ *Commit) error { return w.Delete(headKey(l.bucket)) }); err != nil {
		return fmt.Errorf("end the log of changes: %w", err)
	}
	logs := maps.Clone(*s.logs.Load())
	delete(logs, l.bucket)
	s.logs.Store(&logs)
	s.sweepFrom = []byte{SpaceEntry}
	s.deps.Logged(l.bucket, "")
	s.rouse()
	return nil
}

// Forget gives each log the state of a new member's. The store holds no records.
func (s *Set) Forget(ctx context.Context) error {
	return s.maintaining(ctx, func() error {
		s.epochs = Epochs{}
		for _, l := range s.all() {
			s.change(l, func(h *head) {
				h.membership = membership{}
				h.beginAnew(s.deps.Random(), 0)
			})
		}
		return s.save()
	})
}

// Stats are figures of all logs together.
type Stats struct {
	Logs     int
	Bytes    int64  // of the entries, about
	Appended uint64 // entries since the start
	Expiries int64  // that the logs wait for, about
}

// Stats returns the present figures.
func (s *Set) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Stats{Appended: s.appended}
	for _, l := range *s.logs.Load() {
		st.Logs++
		st.Bytes += l.Bytes
		st.Expiries += l.Alarms.Count
	}
	return st
}
