package dircopy

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestACopyHasTheSameBytes(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	name := filepath.Join("below", "file")
	if err := os.Mkdir(filepath.Join(from, "below"), 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(from, name))
	if err != nil {
		t.Fatal(err)
	}
	want := make([]byte, 3<<20) // holes before, between and behind the data
	for _, at := range []int{1 << 20, 2<<20 + 7} {
		copy(want[at:], "data")
		if _, err := f.WriteAt([]byte("data"), int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.Truncate(int64(len(want))), f.Close(), Dir(from, to)); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(to, name)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the copy differs: %d bytes, %v", len(got), err)
	}
}

func TestAMissingDirectoryIsAnError(t *testing.T) {
	if err := Dir(filepath.Join(t.TempDir(), "none"), t.TempDir()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
