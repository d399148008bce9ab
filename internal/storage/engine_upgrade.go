package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Data directories of format 1 have no journal: the index had all values, and its own logs were what a crash left. Objects above
// 768 KiB were in pieces, in keyspaces of their own:
//
//	c | partition | bucket | 0 | key | generation | index           a piece of a record
//	i | target | partition | bucket | 0 | key | generation | index  a piece of a hint
//
// and their record had a flag, and in place of the object the generation (8 bytes), how many pieces there are (4), and the
// xxhash64 of the object (8).
const (
	spaceChunk  = 'c'
	spacePiece  = 'i'
	chunkSuffix = 8 + 4
)

// upgradeLogs has the index put what its logs have into tables, where there is no journal yet that has it, too. With format 1 there can be
// a journal of an upgrade that was killed, and an earlier release may have written since.
func (s *engine) upgradeLogs(path string) error {
	files, err := os.ReadDir(s.dir.journal())
	isSegment := func(f os.DirEntry) bool { return filepath.Ext(f.Name()) == segmentExtension }
	if err != nil || s.dir.marked().Format >= FormatLong && slices.ContainsFunc(files, isSegment) || s.dir.Identity().Fresh {
		return err
	}
	if err := index.WriteLogs(path, s.log); err != nil {
		return damaged(s.dir.path, err)
	}
	return nil
}

// upgradePieces puts objects together that are in pieces. It may be cut short at any point.
func (s *engine) upgradePieces() (err error) {
	defer s.recoverRead(&err)
	txn := s.index.Snapshot()
	defer txn.Discard()
	for _, space := range []byte{spaceChunk, spacePiece} {
		it := txn.Iterate([]byte{space}, nil)
		defer it.Close()
		var last []byte
		for ; it.Valid(); it.Next() {
			piece := bytes.Clone(it.Key())
			if len(piece) <= chunkSuffix {
				continue
			}
			object := piece[:len(piece)-chunkSuffix]
			if !bytes.Equal(object, last) {
				last = bytes.Clone(object)
				if err := s.upgradeRecord(txn, object); err != nil {
					return err
				}
			}
			if err := s.update(func(u *update) error { return u.Delete(piece) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// upgradeRecord has the record whose pieces begin with object written in one. What is damaged stays as it is, which is corrupt.
func (s *engine) upgradeRecord(txn index.Txn, object []byte) error {
	key := bytes.Clone(object)
	if key[0] = spaceObject; object[0] == spacePiece {
		key[0] = spaceHint
	}
	stored, found, err := txn.Get(key)
	if err != nil || !found {
		return err // where it is not found, a crash left the pieces
	}
	h, ref, chunked := record.DecodeChunked(key, stored.Value)
	if !chunked {
		return nil
	}
	payload := make([]byte, 0, h.Size)
	for i := range binary.BigEndian.Uint32(ref[8:]) {
		piece := binary.BigEndian.AppendUint32(append(bytes.Clone(object), ref[:8]...), i)
		part, found, err := txn.Get(piece)
		if err != nil || !found {
			return err
		}
		payload = append(payload, part.Value...)
	}
	if xxhash.Sum64(payload) != binary.BigEndian.Uint64(ref[12:]) {
		return nil
	}
	e := &entry{key: key, hint: key[0] == spaceHint}
	if e.rec.Object, err = record.DecodeObject(payload); err != nil {
		return nil
	}
	return s.update(func(u *update) error { return u.setRecord(e, h, payload) }) // long: the directory does not have its new format yet
}

// upgrade brings what a directory of an earlier format has into the present one. An earlier start may have been killed meanwhile.
func (s *engine) upgrade() error {
	if err := s.upgradePieces(); err != nil {
		return fmt.Errorf("bring it into the present format: %w", err)
	}
	return nil
}

// checkUpgraded is for an index without a position in the journal: a new one, one of format 1, or one that has gone back. Records of format 1 are in no
// frame, so it is noted that there are some, and an index without any is refused.
func (s *engine) checkUpgraded() (err error) {
	defer s.recoverRead(&err)
	txn := s.index.Snapshot()
	defer txn.Discard()
	it := txn.Iterate(nil, nil)
	defer it.Close()
	switch m := s.dir.marked(); {
	case m.TablesFrame > 1 || m.TablesSegment > 0 || m.Upgraded && !it.Valid():
		return errors.New("the index has gone back to before its first frame")
	case m.Upgraded || !it.Valid():
		return nil
	}
	return s.dir.mark(func(m *marker) { m.Upgraded = true })
}
