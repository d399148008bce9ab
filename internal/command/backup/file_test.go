package backup

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// fill writes the sample backup to a store, and does not commit it.
func fill(t *testing.T, store Store) Info {
	t.Helper()
	_, parts := sampleParts()
	for i, part := range parts {
		must(0, store.Append(t.Context(), i+1, part))
	}
	return must(Verify(t.Context(), store))
}

func TestAFileLandsAtTheTargetOfALink(t *testing.T) {
	t.Chdir(t.TempDir())
	must(0, errors.Join(os.MkdirAll("disk/deep", 0o700), os.Symlink("disk/deep", "dir"), os.Symlink("../b", "dir/link"),
		os.Symlink("dir/link", "link")))
	_, parts := sampleParts()
	for range 2 { // at first the target does not exist
		f := must(CreateFile("link"))
		if _, err := CreateFile("disk/b"); !errors.Is(err, ErrBusy) {
			t.Errorf("a second job under another name: %v", err)
		}
		must(0, errors.Join(f.Commit(t.Context(), fill(t, f)), f.Close()))
		if !bytes.Equal(must(os.ReadFile("disk/b")), slices.Concat(parts...)) || must(os.Readlink("link")) != "dir/link" {
			t.Error("the backup is elsewhere")
		}
	}
}

func TestWhatIsNoFileIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	must(0, errors.Join(os.Mkdir("dir", 0o700), syscall.Mkfifo("pipe", 0o600), syscall.Mkfifo("p.partial", 0o600), os.Symlink("loop", "loop"),
		os.WriteFile("text", []byte("text"), 0o600), os.Symlink("text", "link"), os.Symlink("text", "l.partial"),
		os.Symlink("gone/b", "dangling")))
	before := len(must(os.ReadDir(".")))
	for path, want := range map[string]string{
		"": "is empty", "dir": "is a directory", "new/": "new does not exist", "pipe": "is a pipe", os.DevNull: "is a device",
		"p": "p.partial is a pipe", "l": "l.partial is a symbolic link", "loop": "too many levels", "link": "is no backup",
		"dangling": "gone does not exist", "text/b": "not a directory",
	} {
		_, err := CreateFile(path)
		wantError(t, err, want)
	}
	if after := must(os.ReadDir(".")); len(after) != before || string(must(os.ReadFile("text"))) != "text" {
		t.Errorf("the directory has %v", after)
	}
	_, err := OpenFile("dir")
	wantError(t, err, "is a directory")
}

func TestAJobCommitsOnlyItsOwnFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "b")
	one := must(CreateFile(path))
	info := fill(t, one)
	must(0, os.Remove(path+partialSuffix)) // as if it were a stale lock
	two := must(CreateFile(path))
	defer two.Close()
	wantError(t, one.Commit(t.Context(), info), "removed or replaced")
	must(0, errors.Join(one.Close(), os.WriteFile(path, []byte("text"), 0o600)))
	wantError(t, two.Commit(t.Context(), fill(t, two)), "is no backup")
}

func TestAFullDiskIsNamed(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip(err)
	}
	defer full.Close()
	for _, target := range []Target{Stream{full}, &File{file: full}} {
		wantError(t, target.Append(t.Context(), 1, []byte("part")), "make room")
	}
}
