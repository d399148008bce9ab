package storage

import (
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Contents says how much a store holds. Hints are not included.
type Contents struct {
	Keys  int64 // records with a value. An expired value counts until it is reaped
	Bytes int64 // of the names and the encoded objects, tombstones included
}

// contentsOf returns what one record counts for.
func contentsOf(key []byte, h record.Header) Contents {
	c := Contents{Bytes: int64(len(key) + h.Size)}
	if !h.Life.Deleted {
		c.Keys = 1
	}
	return c
}

func (c Contents) add(d Contents) Contents { return Contents{c.Keys + d.Keys, c.Bytes + d.Bytes} }
func (c Contents) sub(d Contents) Contents { return Contents{c.Keys - d.Keys, c.Bytes - d.Bytes} }

// Contents adds up counters that are kept beside the Merkle sums, so it does not touch the disk. It returns false until the store
// has counted its records after Open.
func (s *Store) Contents() (all Contents, known bool) {
	select {
	case <-s.forest.built:
	default:
		return Contents{}, false
	}
	for _, row := range *s.forest.rows.Load() {
		for i := range row {
			t := &row[i]
			t.mu.Lock()
			all = all.add(t.contents)
			t.mu.Unlock()
		}
	}
	return all, true
}
