package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

var erasedKey = replica.Key{Bucket: "b", Key: "k"}

// usedDir returns the closed directory of a node that holds erasedKey.
func usedDir(t *testing.T) (string, ring.NodeID) {
	t.Helper()
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	put(t, s, erasedKey, "v")
	if err := d.Save("epochs", []byte("old")); err != nil {
		t.Fatal(err)
	}
	closeTest(t, s, d)
	return path, d.Identity().Node
}

// wantErased opens the directory, and expects either a new, empty node or all of the old one.
func wantErased(t *testing.T, path string, old ring.NodeID, want bool) {
	t.Helper()
	s, d := openTest(t, path, Options{})
	defer closeTest(t, s, d)
	state, err := d.Load("epochs")
	newID, noKey := d.Identity().Node != old, !get(t, s, erasedKey).Found
	if err != nil || newID != want || noKey != want || (state == nil) != want {
		t.Errorf("new id %v, no key %v, state %q, %v; want erased: %v", newID, noKey, state, err, want)
	}
	if there, _ := exists(filepath.Join(path, erasingName)); there {
		t.Error(erasingName, "has stayed")
	}
}

func TestEraseDeletesOnlyTheNodesFiles(t *testing.T) {
	path, id := usedDir(t)
	foreign := []string{"backup.dunlin", "lost+found/1", "aside/dunlin.json", "data.old/MANIFEST"}
	for _, name := range foreign {
		file := filepath.Join(path, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := Erase(path, id); err != nil {
		t.Fatal(err)
	}
	wantErased(t, path, id, true)
	for _, name := range foreign {
		if _, err := os.Stat(filepath.Join(path, name)); err != nil {
			t.Error(err)
		}
	}
}

func TestEraseRefusesAnotherNodeAndARunningOne(t *testing.T) {
	path, id := usedDir(t)
	if err := Erase(path, ring.NodeID{1}); !errors.Is(err, ErrDirectory) {
		t.Errorf("another node: %v", err)
	}
	s, d := openTest(t, path, Options{})
	if err := Erase(path, id); !errors.Is(err, ErrLocked) {
		t.Errorf("a running node: %v", err)
	}
	closeTest(t, s, d)
	wantErased(t, path, id, false)
}

func TestAStartFinishesAnInterruptedErase(t *testing.T) {
	whole, id := usedDir(t)
	files, err := fs.Glob(os.DirFS(whole), "*/*")
	if err != nil || len(files) < len(nodeFolders) {
		t.Fatal(files, err)
	}
	for deleted := range len(files) + 1 {
		path := t.TempDir()
		err := errors.Join(os.CopyFS(path, os.DirFS(whole)), os.Rename(filepath.Join(path, markerName), filepath.Join(path, erasingName)))
		for _, name := range files[:deleted] {
			err = errors.Join(err, os.Remove(filepath.Join(path, name)))
		}
		if err != nil {
			t.Fatal(err)
		}
		wantErased(t, path, id, true)
	}
}

func TestAnInterruptedEraseSparesALaterNode(t *testing.T) {
	path, id := usedDir(t)
	if err := os.WriteFile(filepath.Join(path, erasingName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantErased(t, path, id, false)
}
