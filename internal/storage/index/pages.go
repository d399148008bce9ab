package index

import (
	"os"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"golang.org/x/sys/unix"
)

// badger maps its tables. By default, the system reads hundreds of KiB around each page that is missing. So the index turns that off, and
// says itself what is to be read: a block for a lookup, the next blocks for a scan, and all of a table for a merge.
const (
	// adviseAfter is the time after a change of the manifest by which badger has put the new tables into their levels.
	adviseAfter = 500 * time.Millisecond
	// A scan reads ahead after firstAhead keys in a row, and then twice as far each time, up to mostAhead keys.
	firstAhead = 128
	mostAhead  = 1024
	// usualAround is room for the tables that span one key.
	usualAround = 32
)

// advisor turns the system's reading ahead off for new tables.
type advisor struct {
	levels levels

	mu      sync.Mutex
	advised map[uint64]bool // by table; true: a merge reads it, with reading ahead
	timer   *time.Timer     // nil: no pass is due
	again   bool            // a change came after the timer was set
	closed  bool
}

// advise gives advice for a part of a table. Advice changes no result, so a failure does not matter.
func advise(t *table.Table, begin, end, advice int) {
	_ = unix.Madvise(pagesOf(t, begin, end), advice)
}

// pagesOf returns a part of a table's mapping, from the beginning of its first page on.
func pagesOf(t *table.Table, begin, end int) []byte {
	return t.Data[begin-begin%os.Getpagesize() : end]
}

// pass advises the tables that are new. The caller holds mu, or is alone.
func (a *advisor) pass() {
	advised := make(map[uint64]bool, len(a.advised))
	a.levels.each(func(t *table.Table) {
		merging, known := a.advised[t.ID()]
		if advised[t.ID()] = merging; !known {
			advise(t, 0, len(t.Data), unix.MADV_RANDOM)
		}
	})
	a.advised = advised
}

// changed notes that the manifest lists new tables.
func (a *advisor) changed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.again = a.timer != nil; !a.again && !a.closed {
		a.timer = time.AfterFunc(adviseAfter, a.due)
	}
}

func (a *advisor) due() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	if a.pass(); a.again {
		a.again = false
		a.timer.Reset(adviseAfter)
	} else {
		a.timer = nil
	}
}

// merging turns reading ahead on again for the tables that merges read.
func (a *advisor) merging() {
	a.mu.Lock()
	defer a.mu.Unlock()
	fresh := make(map[uint64]bool)
	a.levels.merging.use(func(ids map[uint64]struct{}) {
		for id := range ids {
			if !a.advised[id] {
				fresh[id], a.advised[id] = true, true
			}
		}
	})
	if len(fresh) == 0 {
		return
	}
	a.levels.each(func(t *table.Table) {
		if fresh[t.ID()] {
			advise(t, 0, len(t.Data), unix.MADV_NORMAL)
		}
	})
}

// close returns when no timer uses a table any more.
func (a *advisor) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed = true; a.timer != nil {
		a.timer.Stop()
	}
}

// missing calls fn for each block that a lookup of the key reads and that is not in memory.
func (x *Index) missing(key []byte, fn func(t *table.Table, begin, end int)) {
	if x.advisor == nil {
		return
	}
	var room [usualAround]*table.Table
	tables, hash := x.levels.around(room[:0], key), y.Hash(key)
	defer release(tables)
	for _, t := range tables {
		if t.DoesNotHave(hash) {
			continue
		}
		b := blocksOf(t)
		if begin, end := b.extent(b.between(key, key)); !inMemory(pagesOf(t, begin, end)) {
			fn(t, begin, end)
		}
	}
}

// Cold reports whether a lookup of the key would wait for a block from the disk. It reads the tables' filters to tell.
func (x *Index) Cold(key []byte) (cold bool) {
	x.missing(key, func(*table.Table, int, int) { cold = true })
	return cold
}

// Warm reads the blocks that a lookup of the key needs into the system's cache, each in one request. A lookup would read them page by page,
// and keep its processor from other goroutines meanwhile.
func (x *Index) Warm(key []byte) {
	x.missing(key, func(t *table.Table, begin, end int) {
		advise(t, begin, end, unix.MADV_WILLNEED)
		_ = blocksOf(t).read(begin, end, func([]byte) error { return nil }) // waits; the lookup meets any failure again
	})
}

// readAhead has the system begin to read about so many keys of each table, from a key on.
func (x *Index) readAhead(from []byte, keys int) {
	if x.advisor == nil {
		return
	}
	var room [usualAround]*table.Table
	tables := x.levels.around(room[:0], from)
	defer release(tables)
	for _, t := range tables {
		b := blocksOf(t)
		_, at := b.between(from, from)
		more := 1 + keys*b.count()/max(1, int(t.KeyCount()))
		begin, end := b.extent(at, min(at+more, b.count()-1))
		advise(t, begin, end, unix.MADV_WILLNEED)
	}
}
