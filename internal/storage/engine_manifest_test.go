package storage

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// failManifest has the first sync of the index's manifest fail.
func failManifest(o *index.Settings) {
	var failed atomic.Bool
	o.SyncManifest = func(f *os.File) error {
		if !failed.Swap(true) {
			return syscall.EIO
		}
		return f.Sync()
	}
}

// The disk fails the index while it writes a table. The store says so at once, and takes no more writes. The next start has everything.
func TestIndexOnADiskThatFailsOnce(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4, tune: failManifest})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "v")
	_ = s.flush(t.Context())
	if err := s.Healthy(); !errors.Is(err, ErrUnhealthy) || !errors.Is(err, syscall.EIO) {
		t.Errorf("healthy: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	copyDir(t, path, image) // the process ends
	s, _ = openTest(t, image, Options{Partitions: 4})
	if err := s.Healthy(); err != nil || !get(t, s, k).Found {
		t.Errorf("the next start lacks the value, or: %v", err)
	}
}

// A start after a crash cannot commit that it may have lost something, and the disk fails the index while it is closed again. The next start has
// everything.
func TestStartOnADiskThatFails(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4, Durability: OS})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "v")
	copyDir(t, path, image)
	d, err := OpenDir(image, "test")
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Partitions: 4, tune: failManifest, Commit: func(func() error) error { return syscall.EIO }}
	if _, err := Open(d, o); !errors.Is(err, syscall.EIO) {
		t.Errorf("opened on a broken disk: %v", err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	s, _ = openTest(t, image, Options{Partitions: 4})
	if !get(t, s, k).Found {
		t.Error("the next start lacks the value")
	}
	checkMarks(t, s, map[int]replica.Mark{1: replica.MarkDamaged})
}
