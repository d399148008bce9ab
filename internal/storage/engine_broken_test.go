package storage

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"

	"github.com/dunlindb/dunlin/vclock"
)

// When badger itself can no longer write, here because it cannot make files, the store refuses writes, goes on to read,
// and can be closed. A later start has all that was acknowledged.
func TestDiskThatMakesNoFiles(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "it writes thousands of values, one after another")
	path := t.TempDir()
	s, d := openTest(t, path, Options{tune: smallMemTables})
	data := filepath.Join(path, dataName)
	if err := os.Rename(data, data+".gone"); err != nil {
		t.Fatal(err)
	}
	value := make([]byte, 100)
	acked := map[replica.Key]vclock.Dot{}
	write := func(k replica.Key) error {
		m, _, err := s.Mint(t.Context(), k, vclock.Write{Value: value}, nil)
		if err == nil {
			acked[k] = m.Dot
		}
		return err
	}
	var failed error
	for i := 0; failed == nil && i < 20_000; i++ {
		failed = write(replica.Key{Partition: i, Bucket: "b", Key: "k"})
	}
	if !errors.Is(failed, ErrCommit) || len(acked) == 0 {
		t.Fatalf("after %d writes: %v, want %v", len(acked), failed, ErrCommit)
	}
	if err := s.Healthy(); !errors.Is(err, ErrUnhealthy) {
		t.Errorf("healthy: %v", err)
	}
	if err := write(replica.Key{Partition: 0, Bucket: "b", Key: "later"}); !errors.Is(err, ErrUnhealthy) {
		t.Errorf("a later write: %v", err)
	}
	if err := s.update(func(txn *update) error { return txn.Set(metaKey("m"), []byte("x")) }); !errors.Is(err, ErrUnhealthy) {
		t.Errorf("a write of the store's own: %v", err)
	}
	for k := range acked {
		if st, err := s.Get(k); !errors.Is(err, ErrRead) && (err != nil || !st.Found) {
			t.Errorf("%v is neither read nor unreadable: %v", k, err)
			break
		}
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	image := t.TempDir() // since the process lives on here, and its badger with it
	copyDir(t, path, image)
	err := errors.Join(os.Rename(filepath.Join(image, dataName+".gone"), filepath.Join(image, dataName)), os.Rename(data+".gone", data))
	if err != nil {
		t.Fatal(err)
	}
	_ = s.index.Close(time.Minute) // now that it can write
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	again, d := openTest(t, image, Options{})
	if id := d.Identity(); id.CleanStop {
		t.Error("that was no clean stop")
	}
	for k, dot := range acked {
		if st := get(t, again, k); !st.Record.Context.Covers(dot) {
			t.Errorf("%v: acknowledged %v is gone", k, dot)
		}
		if m, _ := put(t, again, k, "again"); m.Dot.Actor == dot.Actor {
			t.Errorf("%v: actor %v is continued", k, dot.Actor)
		}
	}
}

// The disk cannot sync. Close has the index write nothing more: badger would try that for ever.
func TestCloseLeavesTheIndexOnABrokenDisk(t *testing.T) {
	for _, durability := range []Durability{Fsync, OS} {
		path := t.TempDir()
		s, _ := openTest(t, path, Options{Durability: durability})
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		put(t, s, k, "1")
		spySync(s, func(segmentFile) error { return syscall.EIO })
		if _, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("2")}, nil); (err == nil) != (durability == OS) {
			t.Errorf("%v: a write: %v", durability, err)
		}
		if err := s.Close(); (err == nil) != (durability == Fsync) { // else it was said before
			t.Errorf("%v: %v", durability, err)
		}
		if tables, err := filepath.Glob(filepath.Join(path, dataName, "*.sst")); len(tables) > 0 || err != nil {
			t.Errorf("%v: the index has written %q: %v", durability, tables, err)
		}
	}
}
