package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/command/bulk"
)

// Shelf is a directory or an S3 path that holds several backups. A name has no slash and no extension.
type Shelf interface {
	// List returns the backups, sorted by name. It reads none of them.
	List(ctx context.Context) ([]Shelved, error)
	// Create begins or continues a backup, and refuses a finished one. The caller closes a Store that is an io.Closer.
	Create(ctx context.Context, name string) (Store, error)
	// Open opens a finished backup. The caller closes a Source that is an io.Closer.
	Open(ctx context.Context, name string) (Source, error)
	// Remove removes a backup, if it exists. A backup that is partly removed is unfinished.
	Remove(ctx context.Context, name string) error
	// Place returns the path or URL of a backup, as dunlin restore takes it.
	Place(name string) string
}

// Shelved is a backup on a Shelf.
type Shelved struct {
	Name     string
	Finished bool
	Size     int64 // bytes

	incomplete bool // the backup has a Shortfall; only a listing of S3 shows that
}

func sortedByName(backups map[string]Shelved) []Shelved {
	return slices.SortedFunc(maps.Values(backups), func(a, b Shelved) int { return strings.Compare(a.Name, b.Name) })
}

func errFinished(place string) error {
	return fmt.Errorf("%s holds a finished backup; name another place, such as one with the date", place)
}

const fileSuffix = ".dunlin"

// dirShelf is a directory with a file NAME.dunlin or NAME.dunlin.partial for each backup.
type dirShelf string

// DirShelf returns a directory as a Shelf. The directory must exist, so that a disk that is not mounted is noticed.
func DirShelf(dir string) (Shelf, error) {
	switch info, err := os.Stat(dir); {
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("the directory %s does not exist; make it, or name another one", dir)
	case err != nil:
		return nil, err
	case !info.IsDir():
		return nil, fmt.Errorf("%s is no directory; name one, or s3://BUCKET/PATH", dir)
	}
	dir, err := withoutDotDot(dir)
	return dirShelf(dir), err
}

// withoutDotDot resolves a path that filepath.Join would change: the parent of a symbolic link is that of its target.
func withoutDotDot(dir string) (string, error) {
	if !strings.Contains(dir, "..") {
		return dir, nil
	}
	return filepath.EvalSymlinks(dir)
}

func (d dirShelf) Place(name string) string { return filepath.Join(string(d), name+fileSuffix) }

func (d dirShelf) List(context.Context) ([]Shelved, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	backups := map[string]Shelved{}
	for _, e := range entries {
		file, partial := strings.CutSuffix(e.Name(), partialSuffix)
		name, ours := strings.CutSuffix(file, fileSuffix)
		if !ours || !e.Type().IsRegular() || backups[name].Finished {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		backups[name] = Shelved{Name: name, Finished: !partial, Size: info.Size()}
	}
	return sortedByName(backups), nil
}

func (d dirShelf) Create(_ context.Context, name string) (Store, error) {
	f, err := CreateFile(d.Place(name))
	if err != nil {
		return nil, err
	}
	if _, err := os.Lstat(d.Place(name)); err == nil { // checked under the lock, so that no other job finishes in between
		return nil, errors.Join(errFinished(d.Place(name)), f.Close())
	}
	return f, nil
}

func (d dirShelf) Open(_ context.Context, name string) (Source, error) {
	f, err := OpenFile(d.Place(name))
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Remove refuses a backup that is being written, with an error that wraps ErrBusy.
func (d dirShelf) Remove(_ context.Context, name string) error {
	path := d.Place(name)
	if _, err := os.Lstat(path + partialSuffix); err == nil {
		f, err := lockPartial(path + partialSuffix)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := os.Remove(f.Name()); err != nil {
			return err
		}
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return bulk.SyncDir(string(d))
}
