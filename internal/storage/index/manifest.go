package index

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
)

var errTorn = errors.New("the manifest has an entry that was written in part")

// manifest is what badger's manifest had after the last change that was accepted. badger writes a change to the file before it knows that the change
// succeeds, and leaves it there if it does not. So the index takes it back.
type manifest struct {
	path   string
	file   *os.File // badger's; nil before the first change
	end    int64
	listed listing
}

// loadManifest reads the manifest of a directory that badger has not opened yet.
func loadManifest(path string) (*manifest, error) {
	m := &manifest{path: path, end: manifestStart, listed: listing{}}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		m.end += manifestHeader // badger begins one with an empty entry
		return m, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := readEntries(f, manifestStart)
	if len(entries) > 0 {
		m.end, m.listed = entries[len(entries)-1].end(), listingOf(entries)
	}
	return m, err
}

// anew reports whether badger has written all tables to a new file, as it does after thousands of changes.
func (m *manifest) anew(f *os.File) bool { return m.file != nil && m.file != f }

// written returns the change that badger has just written to f.
func (m *manifest) written(f *os.File) (entry, error) {
	from := m.end
	if m.anew(f) {
		from = manifestStart
	}
	entries, err := readEntries(f, from)
	if err != nil {
		return entry{}, err
	}
	end, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return entry{}, err
	}
	if len(entries) != 1 || entries[0].end() != end {
		return entry{}, errTorn
	}
	e := entries[0]
	if m.anew(f) {
		e.made, e.gone = m.listed.changeTo(listingOf(entries))
	}
	return e, nil
}

// accept notes that a change stays.
func (m *manifest) accept(f *os.File, e entry) {
	m.file, m.end = f, e.end()
	m.listed.apply(e)
}

// takeBack undoes what badger has written to f since the last change that was accepted, and has badger write on from there.
func (m *manifest) takeBack(f *os.File) (err error) {
	if m.anew(f) {
		if err = m.restore(); err == nil {
			m.file = f
			m.end, err = f.Seek(0, io.SeekEnd)
		}
		return err
	}
	if err := f.Truncate(m.end); err != nil {
		return err
	}
	_, err = f.Seek(m.end, io.SeekStart)
	return err
}

// restore has a manifest that was written anew, and not accepted, list the tables again that were listed before. It leaves any other as it is.
func (m *manifest) restore() error {
	f, err := os.OpenFile(m.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	entries, err := readEntries(f, manifestStart)
	if err != nil {
		return err
	}
	var back entry
	if back.made, back.gone = listingOf(entries).changeTo(m.listed); len(entries) == 1 && len(back.made)+len(back.gone) > 0 {
		if _, err := f.Seek(entries[0].end(), io.SeekStart); err != nil { // over what an earlier try has left
			return err
		}
		if err := back.appendTo(f); err != nil {
			return err
		}
	}
	return f.Sync()
}

// eraseUncheckedMerge takes the last merge out of a manifest if all tables that it merged are still there. The process may have ended before it
// had checked that merge. If it was whole, badger only does the work again.
func eraseUncheckedMerge(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, Manifest), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	entries, err := readEntries(f, manifestStart)
	if err != nil {
		return err
	}
	for i, e := range slices.Backward(entries) {
		if len(e.gone)+len(e.made) == 0 { // a start has seen to all before it
			return nil
		}
		if len(e.gone) == 0 {
			continue
		}
		// A merge makes tables with higher numbers. An entry that lists older ones again takes a merge back.
		if slices.ContainsFunc(e.made, func(c *pb.ManifestChange) bool { return c.Id < slices.Max(e.gone) }) {
			return nil
		}
		before, now := listingOf(entries[:i]), listingOf(entries)
		// After it failed to delete a table, badger merges tables again that are not listed any more.
		e.gone = slices.DeleteFunc(e.gone, func(id uint64) bool { return before[id] == nil })
		for _, id := range e.gone {
			if now[id] != nil {
				return nil
			}
			info, err := os.Stat(table.NewFilename(id, dir))
			if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 { // badger empties a file before it removes it
				if len(e.made) == 0 { // badger may use the numbers of the merged tables again
					return seal(f, entries[len(entries)-1].end())
				}
				return nil
			} else if err != nil {
				return err
			}
		}
		for _, id := range e.gone {
			if _, err := readTable(table.NewFilename(id, dir), options.CompressionType(before[id].Compression)); err != nil {
				return err
			}
		}
		return errors.Join(e.erase(f), f.Sync())
	}
	return nil
}

// seal appends an entry that changes nothing to a manifest whose entries end at end. It leaves one that ends within an entry, which the caller has
// yet to note.
func seal(f *os.File, end int64) error {
	if size, err := f.Seek(0, io.SeekEnd); err != nil || size != end {
		return err
	}
	_, err := f.Write(emptyEntry(2))
	return errors.Join(err, f.Sync())
}
