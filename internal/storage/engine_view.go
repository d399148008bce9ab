package storage

import (
	"errors"
	"fmt"
	"sync"

	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// snapshots hands out the latest snapshot of the index to readers, who share it. To begin a transaction for each read
// would make every read wait for the commit in flight, with its fsync: the index waits until all that it has given a
// time stamp is visible. So whoever has committed begins the snapshot, when nothing is in flight, and does so before
// it acknowledges: a read shows every write that was acknowledged before it.
type snapshots struct {
	begin func() index.Txn

	mu     sync.Mutex
	latest *snapshot
}

type snapshot struct {
	txn  index.Txn
	refs int // of readers, and one while it is the latest; under snapshots.mu
}

func newSnapshots(begin func() index.Txn) *snapshots {
	return &snapshots{begin: begin, latest: &snapshot{txn: begin(), refs: 1}}
}

// refresh makes what has been committed visible to the reads that begin from now on.
func (s *snapshots) refresh() {
	next := &snapshot{txn: s.begin(), refs: 1}
	s.mu.Lock()
	old := s.latest
	if next.txn.Version() < old.txn.Version() { // another one overtook
		old = next
	} else {
		s.latest = next
	}
	s.mu.Unlock()
	s.release(old)
}

// version is the index's of the latest change that reads see.
func (s *snapshots) version() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest.txn.Version()
}

func (s *snapshots) acquire() *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest.refs++
	return s.latest
}

func (s *snapshots) release(sn *snapshot) {
	s.mu.Lock()
	sn.refs--
	last := sn.refs == 0
	s.mu.Unlock()
	if last {
		sn.txn.Discard()
	}
}

// close lets go of the latest one. Nobody may read any more.
func (s *snapshots) close() { s.release(s.latest) }

// view runs fn on a snapshot that shows every write acknowledged before the call.
func (s *engine) view(fn func(index.Txn) error) (err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	sn := s.snapshots.acquire()
	defer s.snapshots.release(sn)
	defer s.recoverRead(&err)
	return fn(sn.txn)
}

// recoverRead turns the index's panic over a damaged table into ErrCorrupt. After a failed commit, the index may also panic for lack of a
// memtable. That says nothing about the record, so it becomes ErrRead.
func (s *engine) recoverRead(err *error) {
	if r := recover(); r != nil {
		if s.Healthy() != nil || s.index.CommitFailed() {
			*err = fmt.Errorf("%w: the index panicked: %v", ErrRead, r)
			return
		}
		*err = record.Corrupt("the index panicked while reading: %v", r)
	}
}

// each calls fn for every key of a keyspace, when the store opens. fn may keep neither key nor value.
func (s *engine) each(space byte, fn func(key, value []byte) error) (err error) {
	defer s.recoverRead(&err)
	txn := s.index.Snapshot()
	defer txn.Discard()
	return txn.Each([]byte{space}, fn)
}

// loaded is a record read from the index.
type loaded struct {
	found   bool
	version uint64 // the index's; 0 if it was in memory
	header  record.Header
	record  vclock.Record
	at      record.Location // of the payload, if that is in the journal; set also when it is corrupt
	value   []byte          // the index's; nil if it was in memory
	payload []byte          // which the record's values are parts of
	// outlined: the record has no values yet.
	outlined bool
}

// cacheable reports whether the record exists and is complete.
func (l *loaded) cacheable() bool { return l.found && !l.header.Incomplete }

// cached returns a record that was read from the index in the form that the cache stores.
func (l *loaded) cached() cache.Record {
	return cache.Record{Header: l.header, Payload: l.value[l.header.Len():], Object: &l.record.Object}
}

// fetch reads a record and checks it.
func (s *engine) fetch(txn index.Txn, key []byte) (loaded, error) {
	return s.fetchBy(txn, key, (*journal).read)
}

func (s *engine) fetchBy(txn index.Txn, key []byte, read readFunc) (l loaded, err error) {
	l, err = s.fetchFrom(txn, key, read)
	for tries := 0; errors.Is(err, errMoved); tries++ {
		// The snapshot is older than the collection of a segment. What it showed was written again since, or replaced.
		if tries == 3 {
			return l, record.Corrupt("its segment of the journal is gone")
		}
		now := s.index.Snapshot()
		l, err = s.fetchFrom(now, key, read)
		now.Discard()
	}
	return l, err
}

func (s *engine) fetchFrom(txn index.Txn, key []byte, read readFunc) (l loaded, err error) {
	defer s.recoverRead(&err)
	e, found, err := txn.Get(key)
	if err != nil {
		return loaded{}, readError(err)
	}
	if !found {
		return loaded{}, nil
	}
	l.value = e.Value
	if l.payload, err = s.encodedBy(&l, key, e.Value, read); err != nil {
		return l, readError(err)
	}
	l.found, l.version = true, e.Version
	return l, nil
}

// encoded checks the index's value for a record and gives the encoded object, from wherever it is.
func (s *engine) encoded(l *loaded, key, b []byte) ([]byte, error) {
	return s.encodedBy(l, key, b, (*journal).read)
}

func (s *engine) encodedBy(l *loaded, key, b []byte, read readFunc) ([]byte, error) {
	h, payload, err := record.Decode(key, b)
	if err != nil {
		return nil, err
	}
	l.header = h
	if h.Journaled {
		ref, err := record.DecodeReference(payload)
		if err != nil {
			return nil, err
		}
		l.at = ref.Location
		return s.journal.object(ref, h, read)
	}
	return h.Unpack(payload)
}
