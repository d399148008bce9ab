package storage

import (
	"bytes"
	"fmt"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Bounds of PutMeta, in bytes.
const (
	MaxMetaName  = 1024
	MaxMetaValue = 512 << 10
)

const metaMagic = "DLMT"

// Meta is a small value under a name, beside the records.
type Meta struct {
	Name  string
	Value []byte
}

func metaKey(name string) []byte { return append([]byte{spaceMeta}, name...) }

// PutMeta stores a small value, as durable as Options say when it returns nil. Errors as with MintAsync.
func (s *engine) PutMeta(name string, value []byte) error {
	if name == "" || len(name) > MaxMetaName {
		return fmt.Errorf("%w: meta name of %d bytes, want 1 to %d", ErrKey, len(name), MaxMetaName)
	}
	if len(value) > MaxMetaValue {
		return fmt.Errorf("meta %q: %w: %d bytes, at most %d", name, ErrTooLarge, len(value), MaxMetaValue)
	}
	if err := s.Healthy(); err != nil {
		return err
	}
	size := int64(len(value)) + opOverhead
	if err := s.guard.Admit(diskguard.NoDelete, size); err != nil { // it is small, and may be a revocation
		return err
	}
	defer s.guard.Release(size)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	err := s.update(func(txn *update) error { return txn.Set(metaKey(name), seal(metaMagic, name, value)) })
	if err != nil {
		return fmt.Errorf("meta %q: %w: %w", name, ErrCommit, err)
	}
	s.guard.Wrote(int(size))
	return nil
}

// ListMeta returns, sorted by name, what is stored under names that begin with prefix.
func (s *engine) ListMeta(prefix string) (all []Meta, err error) {
	err = s.view(func(txn index.Txn) error {
		err := txn.Each(metaKey(prefix), func(key, sealed []byte) error {
			name := string(key[1:])
			value, err := unseal(metaMagic, name, bytes.Clone(sealed))
			if err != nil {
				s.metrics.corrupt.Add(1)
				return record.Corrupt("meta %q: %v", name, err)
			}
			all = append(all, Meta{name, value})
			return nil
		})
		if err != nil {
			return readError(err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}
