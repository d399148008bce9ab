package storage

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

func (s *Store) register() error {
	m := s.metrics
	if s.opt.Metrics == nil {
		return nil
	}
	status := func(get func(Status) float64) func() float64 { return func() float64 { return get(s.Status()) } }
	all := []prometheus.Collector{
		m.batchOps, m.commitSeconds, m.commitErrors, m.mints, m.merges, m.unchanged, m.overloaded, m.stale, m.recounted, m.reaped, m.pruned, m.hinted, m.hintsFull,
		m.droppedParts, m.droppedKeys, m.collected, m.moved, m.paused, m.scanned, m.swept,
		counterFunc("cache_hits_total", "Reads and writes whose record was in memory.", s.cache.Hits),
		counterFunc("cache_misses_total", "Reads and writes whose record was looked up in the index.", s.cache.Misses),
		gauge("cache_bytes", "Memory of the records that were used lately.", func() float64 { return float64(s.cache.Bytes()) }),
		counterFunc("corrupt_records_total", "Reads that met a corrupt record.", m.corrupt.Load),
		gauge("queue_ops", "Writes waiting for a shard.", status(func(st Status) float64 { return float64(st.QueueOps) })),
		gauge("queue_bytes", "Bytes of the writes waiting for a shard.", status(func(st Status) float64 { return float64(st.QueueBytes) })),
		gauge("lsm_bytes", "Size of badger's tables and memtables.", func() float64 { lsm, _ := s.DataBytes(); return float64(lsm) }),
		gauge("journal_bytes", "Size of the journal, which has the values.", func() float64 { all, _ := s.journal.size(); return float64(all) }),
		gauge("journal_live_bytes", "What of the journal is still needed.", func() float64 { _, live := s.journal.size(); return float64(live) }),
		gauge("hints", "Hints held for other nodes.", func() float64 { n, _ := s.hints.totals(); return float64(n) }),
		gauge("hint_bytes", "Bytes of the hints held for other nodes.", func() float64 { _, n := s.hints.totals(); return float64(n) }),
		gauge("free_bytes", "Free space of the disk, less what writes under way may take.", status(func(st Status) float64 { return float64(st.Free) })),
		gauge("full", "1 while client writes are refused for want of disk space.", status(func(st Status) float64 { return oneIf(st.Full) })),
		gauge("full_replica", "1 while other replicas' writes and hints are refused, too.", status(func(st Status) float64 { return oneIf(st.FullReplica) })),
		gauge("min_free_bytes", "Free space below which client writes are refused: min-free, or more where badger needs it.", status(func(st Status) float64 { return float64(st.MinFree) })),
		gauge("names_complete", "0 while the node builds its index of names.", func() float64 { return oneIf(s.names.Complete()) }),
		gauge("data_format", "Format of the data directory.", func() float64 { return float64(s.format) }),
		gauge("healthy", "0 while writes are refused because commits fail.", func() float64 { return oneIf(!s.Activity().Failing) }),
	}
	for _, c := range append(all, s.logMetrics()...) {
		if err := s.opt.Metrics.Register(c); err != nil {
			s.unregister()
			return fmt.Errorf("register the storage metrics: %w", err)
		}
		m.registered = append(m.registered, c)
	}
	return nil
}

func oneIf(set bool) float64 {
	if set {
		return 1
	}
	return 0
}

func (s *Store) unregister() {
	for _, c := range s.metrics.registered {
		s.opt.Metrics.Unregister(c)
	}
	s.metrics.registered = nil
}

// Status is the state of the store at one moment.
type Status struct {
	Free, Total uint64 // bytes of the disk, Free without what writes under way may take
	MinFree     uint64 // free bytes below which client writes are refused now
	Full        bool   // client writes are refused
	FullReplica bool   // other replicas' writes and hints are refused too
	FullDelete  bool   // deletes are refused too
	Healthy     error  // as Store.Healthy
	Corrupt     uint64
	Shards      int
	QueueOps    int
	QueueBytes  int64
}

// Status returns the state of the store. It is cheap.
func (s *Store) Status() Status {
	full := s.guard.IsFull(diskguard.NoClient) // measures, if it is time
	st := Status{
		Free: uint64(max(s.guard.Available(), 0)), Total: s.guard.Total(), MinFree: s.guard.Mark(diskguard.NoClient),
		Full: full, FullReplica: s.guard.IsFull(diskguard.NoReplica), FullDelete: s.guard.IsFull(diskguard.NoDelete),
		Healthy: s.Healthy(), Corrupt: s.metrics.corrupt.Load(), Shards: len(s.shards),
	}
	for _, sh := range s.shards {
		st.QueueOps += len(sh.queue)
		st.QueueBytes += sh.queued.Load()
	}
	return st
}
