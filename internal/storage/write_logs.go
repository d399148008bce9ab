package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/vclock"
)

// SetLogs makes the store log the changes of exactly these buckets, each with the time for which its entries stay. The store goes on
// with them after a restart. It writes nothing if nothing changes. If the disk refuses, the store goes on trying. It keeps the map.
func (s *writer) SetLogs(ctx context.Context, keep map[string]time.Duration) error {
	for bucket := range keep {
		if err := checkBucket(bucket); err != nil {
			return err
		}
	}
	return s.logs.Keep(ctx, keep)
}

// HasLog reports whether the store logs the changes of a bucket.
func (s *writer) HasLog(bucket string) bool { return s.logs.Has(bucket) }

// NoteEpochs tells the logs about the live epochs: see changelog.Set.NoteEpochs. A log answers no scan before it has heard of any.
func (s *writer) NoteEpochs(ctx context.Context, e changelog.Epochs) error {
	return s.logs.NoteEpochs(ctx, e)
}

// ScanLog returns a page of a bucket's log. Errors: replica.ErrNoLog, the refusals of that package, and those of reads and of PutMeta.
func (s *writer) ScanLog(ctx context.Context, q replica.LogScan) (replica.LogPage, error) {
	return s.logs.Scan(ctx, q)
}

// openLogs loads the logs, and starts their background work. It runs before the first write.
func (s *writer) openLogs() (err error) {
	s.logs, err = changelog.Open(changelog.Deps{
		View: s.view, Update: s.updateLogs, Sync: s.syncDisk, Vouch: s.vouchForLogs, Healthy: s.Healthy, HadRecords: s.buckets.has,
		Exclusive: func(ctx context.Context, fn func()) error { return s.exclusive(ctx, func() error { fn(); return nil }) },
		Full:      func() bool { return s.guard.IsFull(diskguard.NoClient) },
		Room:      s.logRoom, Expiries: s.walkExpiries,
		Logged: s.opt.Logged, Now: s.opt.Now, Passed: s.opt.passed, Random: s.random, Log: s.log,
	}, s.dir.marked().LogsWhole)
	if err != nil {
		return damaged(s.dir.path, fmt.Errorf("read the logs of changes: %w", err))
	}
	s.wg.Go(func() { s.logs.Run(s.stop) })
	return nil
}

// vouchForLogs durably sets marker.LogsWhole.
func (s *writer) vouchForLogs(whole bool) error {
	if s.dir.marked().LogsWhole == whole {
		return nil
	}
	return s.dir.mark(func(m *marker) { m.LogsWhole = whole })
}

// updateLogs commits a transaction of the logs' own.
func (s *writer) updateLogs(fn func(changelog.Writer, *changelog.Commit) error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	if err := s.guard.Check(diskguard.NoUpkeep); err != nil {
		return err
	}
	return s.commitLogs(fn)
}

// commitLogs is updateLogs for a caller that holds mu.
func (s *writer) commitLogs(fn func(changelog.Writer, *changelog.Commit) error) error {
	if err := s.Healthy(); err != nil {
		return err
	}
	u := s.newUpdate()
	defer u.Discard()
	defer u.logged.Settle()
	if err := fn(u, &u.logged); err != nil {
		return err
	}
	if err := s.commit(u); err != nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	s.guard.Wrote(len(u.frame))
	return nil
}

// logging is what a batch knows of a key for its bucket's log.
type logging struct {
	on      bool // the bucket has a log
	quiet   bool // the key's only change is its first copy
	differs bool // the key needs an entry, even if it does not change

	before []vclock.Sibling // when the batch began, perhaps without their values
}

// noteLogging runs before an op is applied to an entry.
func (b *batch) noteLogging(o *op, e *entry) {
	if e.hint || !b.sh.s.logs.Has(e.k.Bucket) {
		return
	}
	if !e.log.on {
		size := changelog.EntrySize(len(e.k.Key)) + 2*entryOverhead // with the deletion of the previous entry
		e.log.on, b.weight, b.index = true, b.weight+size, b.index+size
		e.log.before = e.rec.Siblings
	}
	e.log.quiet = o.opt.Fill == replica.FillFirst && e.err == nil && e.absent() && !e.dirty && !e.log.differs
	if o.opt.Fill != replica.FillNone && !e.log.quiet {
		e.log.differs, b.dirty = true, true
	}
}

// alarmsWeight bounds what the key's changed expiries add to a transaction.
func (e *entry) alarmsWeight() int {
	if !e.log.on {
		return 0
	}
	return changelog.AlarmChanges(e.log.before, e.rec.Siblings) * (changelog.AlarmSize(len(e.k.Key)) + entryOverhead)
}

// fillLogs adds the batch's changes to the logs. A corrupt record has no known siblings, so any change of it counts.
func (b *batch) fillLogs() {
	s := b.sh.s
	for _, e := range b.entries.list {
		if e.log.on && (e.news || e.log.differs || e.dirty && e.corrupt) {
			ch := changelog.Change{Bucket: e.k.Bucket, Key: e.k.Key, Slice: partitionOf(e.key), Quiet: e.log.quiet, Siblings: e.rec.Siblings}
			if !e.corrupt { // a walk may have passed over a corrupt record
				ch.Before = e.log.before
			}
			s.logs.Add(&b.txn.logged, ch)
		}
	}
}

func (s *writer) logMetrics() []prometheus.Collector {
	return []prometheus.Collector{
		gauge("change_logs", "Buckets whose changes are logged for followers.", func() float64 { return float64(s.logs.Stats().Logs) }),
		gauge("change_log_bytes", "Approximate size of the entries in those logs.", func() float64 { return float64(s.logs.Stats().Bytes) }),
		logSizes{s.logs},
		gauge("change_log_expiries", "Approximate number of expiries that the logs wait for.",
			func() float64 { return float64(s.logs.Stats().Expiries) }),
		counterFunc("change_log_entries_total", "Entries appended to the logs.", func() uint64 { return s.logs.Stats().Appended }),
	}
}

// logSizes is the metric of each log's size.
type logSizes struct{ logs *changelog.Set }

var logSizeDesc = prometheus.NewDesc("dunlin_storage_change_log_bucket_bytes", "Approximate size of one bucket's log of changes.",
	[]string{"bucket"}, nil)

// Describe implements prometheus.Collector.
func (logSizes) Describe(descs chan<- *prometheus.Desc) { descs <- logSizeDesc }

// Collect implements prometheus.Collector.
func (c logSizes) Collect(metrics chan<- prometheus.Metric) {
	for bucket, size := range c.logs.Sizes() {
		if m, err := prometheus.NewConstMetric(logSizeDesc, prometheus.GaugeValue, float64(size), bucket); err == nil {
			metrics <- m
		}
	}
}
