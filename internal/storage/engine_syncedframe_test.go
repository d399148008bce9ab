package storage

import (
	"errors"
	"os"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// A directory that was put back from an older copy holds fewer frames than were reported as synced. A start, clean or not, finds as many.
func TestSyncedFrameTellsAnOlderCopy(t *testing.T) {
	for _, durability := range []Durability{Fsync, OS} {
		t.Run(durability.String(), func(t *testing.T) {
			path, copied, crashed := t.TempDir(), t.TempDir(), t.TempDir()
			s, d := openTest(t, path, Options{Durability: durability})
			if frame := s.FrameAtOpen(); frame != 0 {
				t.Errorf("an empty directory has frame %d", frame)
			}
			write := func() {
				t.Helper()
				before := s.SyncedFrame()
				put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "v")
				if after := s.SyncedFrame(); durability == Fsync && after <= before {
					t.Errorf("frame %d before a write that was synced, %d after it", before, after)
				}
				if err := s.journal.syncAll(); err != nil {
					t.Fatal(err)
				}
				if after := s.SyncedFrame(); after <= before {
					t.Errorf("frame %d before a write, %d after it was synced", before, after)
				}
			}
			write()
			copyDir(t, path, copied)
			before := s.SyncedFrame()
			if err := s.AddFrame(); err != nil || s.SyncedFrame() <= before {
				t.Errorf("frame %d after one was added to %d, %v", s.SyncedFrame(), before, err)
			}
			reported := s.SyncedFrame()
			copyDir(t, path, crashed)
			closeTest(t, s, d)

			for name, c := range map[string]struct {
				path  string
				older bool
			}{"a clean stop": {path, false}, "a crash": {crashed, false}, "an older copy": {copied, true}} {
				s, _ := openTest(t, c.path, Options{Durability: durability})
				if frame := s.FrameAtOpen(); (frame < reported) != c.older {
					t.Errorf("%s has frame %d, %d was reported", name, frame, reported)
				}
			}
		})
	}
}

// A frame whose sync failed is not reported, also when it is asked for again.
func TestSyncedFrameNeedsTheSync(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "1")
	before := s.SyncedFrame()
	spySync(s, func(segmentFile) error { return os.ErrInvalid })
	if err := updateRaw(s, func(*update) error { return nil }); !errors.Is(err, os.ErrInvalid) {
		t.Fatal(err)
	}
	if err := s.journal.syncAll(); err != nil {
		t.Fatal(err)
	}
	if after := s.SyncedFrame(); after != before {
		t.Errorf("frame %d, was %d before a sync failed", after, before)
	}
}

// A disk in memory keeps the number, without what a power cut takes back.
func TestSyncedFrameInMemory(t *testing.T) {
	m := newDisk(t)
	s, _ := openDisk(t, m, Options{Durability: OS})
	m.Sync()
	synced := s.SyncedFrame()
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "v")
	if frame := s.SyncedFrame(); frame != synced {
		t.Errorf("frame %d without a sync, was %d", frame, synced)
	}
	m.Sync()
	if frame := s.SyncedFrame(); frame <= synced {
		t.Errorf("frame %d after a sync, was %d", frame, synced)
	}
}
