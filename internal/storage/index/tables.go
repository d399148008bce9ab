package index

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"golang.org/x/sync/errgroup"
)

// Manifest is the name of the file that lists the tables. Without it, badger opens an empty index and deletes all tables.
const Manifest = "MANIFEST"

// Check looks at what badger would not survive when it opens a directory: it opens tables on goroutines of its own, and dies there of a table
// that was cut short, or has damage at its end. Open verifies the rest later. cut reports that the manifest ends within an entry, which
// badger accepts silently: after a crash that is its normal end, otherwise keys are missing. Zeros at its end are cut off, and a merge
// that may lack a table is taken back.
func Check(dir string) (cut bool, err error) {
	f, err := os.Open(filepath.Join(dir, Manifest))
	if err != nil {
		return false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	_, end, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(dir))
	if err != nil {
		return false, fmt.Errorf("%s: %w", f.Name(), err)
	}
	rest := make([]byte, info.Size()-end)
	if _, err := f.ReadAt(rest, end); err != nil {
		return false, err
	}
	if isWholeEntry(rest) { // badger would delete the tables of all later entries
		return false, fmt.Errorf("%s: the length of the entry at %d is damaged", f.Name(), end)
	}
	if err := checkZeros(f.Name(), end); err != nil {
		return false, err
	}
	if err := eraseUncheckedMerge(dir); err != nil {
		return false, err
	}
	entries, err := readEntries(f, manifestStart)
	if err != nil {
		return false, err
	}
	var tables errgroup.Group
	tables.SetLimit(checkAtOnce)
	suspect, noted := notedDamage(dir)
	for id, t := range listingOf(entries) {
		tables.Go(func() error { return checkTable(dir, t, t.Level == 0 || noted && id == suspect) })
	}
	if err := tables.Wait(); err != nil {
		return false, err
	}
	if noted { // the failure has passed
		err = os.Remove(filepath.Join(dir, damageNote))
	}
	return end != info.Size(), err
}

// checkAtOnce is how many tables Check reads at a time. It mostly waits for the disk.
const checkAtOnce = 8

// checkTable verifies the footer of a table and its outer blocks, or with whole all blocks.
func checkTable(dir string, listed *pb.ManifestChange, whole bool) error {
	path := table.NewFilename(listed.Id, dir)
	if compression := options.CompressionType(listed.Compression); compression != options.None {
		_, err := readTable(path, compression)
		return err
	}
	return withBlocks(path, func(b blocks) (err error) {
		for i := 0; i < b.count() && err == nil; i++ {
			if whole || i == 0 || i == b.count()-1 {
				err = b.verify(i)
			}
		}
		return err
	})
}

// withBlocks calls fn for a table that badger has not opened, if its footer is good.
func withBlocks(path string, fn func(blocks) error) error {
	f, err := os.Open(path)
	if err != nil {
		return diskError(err)
	}
	defer f.Close()
	b, err := readFooter(f)
	if err != nil {
		return err
	}
	return fn(b)
}

// checkZeros looks for zeros in the entries of a manifest, which end at end. badger takes them for entries that change nothing, and deletes the
// tables of those that were there. Zeros at the end are what a power cut may leave: they are cut off, so that badger does not write behind them.
func checkZeros(path string, end int64) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for at := int64(manifestStart); at < end; {
		length := int64(binary.BigEndian.Uint32(b[at:]))
		if length > 0 || at == manifestStart { // the first entry of a new index is empty
			at += manifestHeader + length
			continue
		}
		if len(bytes.TrimLeft(b[at:], "\x00")) > 0 {
			return fmt.Errorf("%s has zeros in place of the entry at %d", path, at)
		}
		return os.Truncate(path, at)
	}
	return nil
}

// isWholeEntry reports whether an entry of the manifest that seems cut short matches its checksum at some length.
func isWholeEntry(b []byte) bool {
	castagnoli, sum := crc32.MakeTable(crc32.Castagnoli), uint32(0)
	for i := manifestHeader; i < len(b); i++ {
		if sum = crc32.Update(sum, castagnoli, b[i:i+1]); sum == binary.BigEndian.Uint32(b[4:]) {
			return true
		}
	}
	return false
}

// readTable reads a table, and has badger verify it in memory, where its panics are errors.
func readTable(path string, compression options.CompressionType) (t *table.Table, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, diskError(err)
	}
	if !fits(b) {
		return nil, fmt.Errorf("%s: %w", path, errCutShort)
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%s is damaged: badger panicked: %.200v", path, r)
		}
	}()
	t, err = table.OpenInMemoryTable(b, 0, &table.Options{Compression: compression, BlockSize: blockSize})
	if err == nil {
		err = t.VerifyChecksum()
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", path, err)
	}
	return t, nil
}

// fits checks that the lengths at the end of a table fit into it: index, length of the index, checksum, length of the checksum. badger ends the
// process if they do not.
func fits(b []byte) bool {
	rest, _, _ := cutLast(b)
	_, _, ok := cutLast(rest)
	return ok
}
