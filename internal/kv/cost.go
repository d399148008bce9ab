package kv

import (
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/model/crdt"
)

// How many copies of its bytes a request holds at once, in records, messages and frames.
const (
	readCopies  = 3
	writeCopies = 6
	// typedCopies is for a set or a document, which is decoded into many small entries.
	typedCopies = 40
)

// ReadCost estimates the bytes of memory that a Read of the key takes. It may use the disk.
func (s *Service) ReadCost(t Target) int { return t.cost(s.sizeOf(t, true), readCopies) }

// WriteCost estimates the bytes of memory that a Write of so many bytes takes. It uses the disk only if the write does so at once.
func (s *Service) WriteCost(w *Write, bytes int) int {
	reads := w.dependsOnRead() || w.mayReadContext() || w.IdempotencyKey != "" || w.ReturnBody || w.Strong || w.Props.Type != ""
	if !reads && w.Props.LastWriteWins {
		return w.cost(bytes, writeCopies)
	}
	stored := s.sizeOf(w.Target, reads)
	if replaces := w.Replace || w.Delete || w.Props.LastWriteWins; replaces {
		return w.cost(bytes, writeCopies) + w.cost(stored, readCopies)
	}
	return w.cost(bytes+stored, writeCopies) // the replicas get all siblings
}

func (t *Target) cost(bytes, copies int) int {
	if t.Props.Type == crdt.Set || t.Props.Type == crdt.Document {
		copies = typedCopies
	}
	return bytes * copies
}

// sizeOf returns the size of this node's copy of a key, or else a guess.
func (s *Service) sizeOf(t Target, disk bool) int {
	if size, known := s.size(t.Bucket, t.Key, disk); known || !disk {
		return size
	}
	return int(s.guesses.of(t.Bucket).Load())
}

// guesses has, by the hash of a bucket, the size of the largest result that was read lately. Buckets that collide share a guess.
// The hash has no seed, so that a node behaves alike after each start.
type guesses [4096]atomic.Int64

func (g *guesses) of(bucket string) *atomic.Int64 {
	return &g[xxhash.Sum64String(bucket)%uint64(len(g))]
}

// observe raises a guess at once, and lowers it slowly.
func (g *guesses) observe(bucket string, size int) {
	guess := g.of(bucket)
	if old := guess.Load(); old != int64(size) {
		guess.Store(max(int64(size), old-old/16))
	}
}
