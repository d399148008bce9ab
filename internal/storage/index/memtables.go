package index

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/skl"
	"github.com/dgraph-io/badger/v4/y"
)

// badger has a log for each memtable, named by its number, and removes the log when the memtable is in a table. Only these names tell what is
// in tables. It writes a memtable when that is full, and cannot be asked to do so: Flush fills it.
const (
	memtableLog = ".mem"
	valueLog    = ".vlog"   // no value is large enough for it
	discarded   = "DISCARD" // what is garbage in value logs

	fillerBytes = 2 << 10          // of one key that fills a memtable
	flushLimit  = 10 * time.Second // for badger to write a full memtable
	flushPause  = 20 * time.Millisecond
)

// fillerKey begins the keys that fill memtables. Nobody else may use such keys.
var fillerKey = []byte{'z'}

// lowestKey is deleted with each change of fillerKey, so that a table of fillers overlaps all others. badger brings level 0 down only as far
// as its tables overlap, and after a start these are not in the order of their age: a deletion could overtake its value. Nobody else may use it.
var lowestKey = []byte{0}

// Memtables returns the numbers of the oldest memtable of an index and of the newest. When the oldest one has a higher number than the newest
// had before, tables have all that was committed by then. Their names may not be on the disk yet.
func Memtables(dir string) (oldest, newest int, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return 0, 0, err
	}
	for _, f := range files {
		number, ok := strings.CutSuffix(f.Name(), memtableLog)
		if n, err := strconv.Atoi(number); ok && err == nil {
			if oldest == 0 || n < oldest {
				oldest = n
			}
			newest = max(newest, n)
		}
	}
	return oldest, newest, nil
}

// FlushRoom is how many bytes of the disk Flush may take.
func (x *Index) FlushRoom() uint64 { return 2 * uint64(x.db.Opts().MemTableSize) } // a log and a table

// Flush has all that was committed written to tables. It waits for some seconds; afterwards, Memtables tells whether that is done. It ends
// early with the error of goOn, which it asks again and again.
func (x *Index) Flush(ctx context.Context, goOn func() error) error {
	dir := x.db.Opts().Dir
	_, last, err := Memtables(dir)
	if err != nil {
		return err
	}
	step := x.db.Opts().MemTableSize / 16
	for written := int64(0); written <= x.db.Opts().MemTableSize; written += step {
		if err := errors.Join(ctx.Err(), goOn()); err != nil {
			return err
		}
		if err := x.update(func(t Txn) error { return addFiller(t, step) }); err != nil {
			return err
		}
		if _, newest, err := Memtables(dir); err == nil && newest > last {
			break // more would only fill the next memtable
		}
	}
	if err := x.update(func(t Txn) error { return errors.Join(t.Delete(lowestKey), t.Delete(fillerKey)) }); err != nil {
		return err
	}
	for deadline := time.Now().Add(flushLimit); time.Now().Before(deadline); {
		if first, _, err := Memtables(dir); err != nil || first > last {
			return err
		}
		select {
		case <-time.After(flushPause):
		case <-ctx.Done():
		}
		if err := errors.Join(ctx.Err(), goOn()); err != nil {
			return err
		}
	}
	return nil // later
}

// addFiller takes so many bytes of the memtable. It deletes long keys that differ only at their ends, and take little of a table.
func addFiller(t Txn, bytes int64) error {
	for i := range bytes/fillerBytes + 1 {
		key := make([]byte, fillerBytes)
		copy(key, fillerKey)
		binary.BigEndian.PutUint16(key[fillerBytes-2:], uint16(i))
		if err := t.Delete(key); err != nil {
			return err
		}
	}
	return t.Delete(lowestKey)
}

// tableBytes estimates the table of a memtable. The keys of fillers do not count, because a table stores their common prefix once a block.
func tableBytes(entries *skl.Skiplist) int64 {
	it := entries.NewIterator()
	defer it.Close()
	var fillers int64
	for it.Seek(y.KeyWithTs(fillerKey, 0)); it.Valid() && it.Key()[0] == fillerKey[0]; it.Next() {
		fillers += int64(len(y.ParseKey(it.Key())))
	}
	return entries.MemSize() - fillers
}

func (x *Index) update(fn func(Txn) error) error {
	t := x.Begin()
	defer t.Discard()
	if err := fn(t); err != nil {
		return err
	}
	err := t.Commit()
	if err != nil {
		x.failed(err) // the next commit may end the process
	}
	return err
}

// LogBytes estimates what the memtables of an ended process held. All but the newest were full. The sparse log of the newest shows
// its size only if an earlier release has written that log.
func LogBytes(dir string) (n uint64) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return 0
	}
	var full uint64
	for _, file := range files {
		if !IsLog(file.Name()) {
			continue
		}
		n, full = max(n, full), full+LeastMemtable
		info, err := file.Info()
		if err != nil {
			continue // written to a table meanwhile
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			n += uint64(st.Blocks) * 512
		}
	}
	return n
}

// RemoveLogs removes what a process had not written to tables when it ended, and the files of badger that hold nothing here: it would open no
// directory in which one of them is damaged, and makes new ones.
func RemoveLogs(dir string) error {
	return removeFiles(dir, func(name string, _ int64) bool {
		return IsLog(name) || filepath.Ext(name) == valueLog || name == badger.KeyRegistryFileName || name == discarded
	})
}

// removeStubs removes logs without a byte. A process that is killed while badger makes one leaves that, and badger refuses to open it.
func removeStubs(dir string) error {
	return removeFiles(dir, func(name string, size int64) bool {
		return size == 0 && slices.Contains([]string{memtableLog, valueLog}, filepath.Ext(name))
	})
}

func removeFiles(dir string, which func(name string, size int64) bool) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, file := range files {
		info, err := file.Info()
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() || !which(file.Name(), info.Size()) {
			continue
		}
		if err := os.Remove(filepath.Join(dir, file.Name())); err != nil {
			return err
		}
	}
	return nil
}

// IsLog reports whether a file is the log of a memtable, which a later start does not need.
func IsLog(name string) bool { return filepath.Ext(name) == memtableLog }

// IsTable reports whether a file is a table, which badger syncs by itself before it refers to it.
func IsTable(name string) bool { return filepath.Ext(name) == ".sst" }
