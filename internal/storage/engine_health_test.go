package storage

import (
	"bytes"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// refusingFile fails all writes while it has an error.
type refusingFile struct {
	segmentFile
	err *atomic.Pointer[syscall.Errno]
}

func (f refusingFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.err.Load(); err != nil {
		return 0, *err
	}
	return f.segmentFile.WriteAt(b, at)
}

func TestActivityShowsAFailingDiskAndItsRecovery(t *testing.T) {
	var log bytes.Buffer
	var refusal atomic.Pointer[syscall.Errno]
	var free atomic.Uint64
	free.Store(50 << 30)
	s, _ := openTest(t, t.TempDir(), Options{
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Statfs: func(string) (uint64, uint64, error) { return free.Load(), 100 << 30, nil },
	})
	s.journal.at.file = refusingFile{s.journal.at.file, &refusal}
	expect := func(when string, failed uint64, failing bool) {
		t.Helper()
		if a := s.Activity(); a.Open != 0 || a.Failed != failed || a.Failing != failing {
			t.Errorf("%s: %+v", when, a)
		}
	}
	refusal.Store(new(syscall.EROFS))
	s.Probe()
	expect("a probe of a read-only disk", 1, true)
	for range 5 {
		if s.PutMeta("m", nil) == nil {
			t.Fatal("the commit has succeeded")
		}
	}
	expect("five commits", 6, true)
	if n := strings.Count(log.String(), "the journal refused a commit"); n != 1 {
		t.Errorf("%d lines in the log", n)
	}
	refusal.Store(nil)
	s.Probe()
	expect("a probe of the mended disk", 6, false)
	refusal.Store(new(syscall.ENOSPC))
	s.Probe()
	expect("no space, although the disk shows some", 7, true)
	free.Store(0)
	s.Probe()
	if expect("a full disk", 7, false); !s.Status().Full {
		t.Error("the store has not measured the disk")
	}
}

func TestAProbeChangesNoData(t *testing.T) {
	for _, durability := range []Durability{Fsync, OS} {
		path := t.TempDir()
		for run := range 3 {
			s, d := openTest(t, path, Options{Durability: durability})
			all, err := s.ListMeta("m")
			if err != nil || len(all) != 2*run || s.MayHaveLostRounds() || d.Identity().MayHaveLost {
				t.Errorf("%v, run %d: %d values, %v", durability, run, len(all), err)
			}
			for i := range 2 {
				must(t, s.PutMeta("m"+strings.Repeat("x", 2*run+i), make([]byte, 3000)))
				frame := s.journal.next
				if s.Probe(); s.journal.next != frame || s.Activity().Failed != 0 {
					t.Errorf("%v: the probe has added a frame, or failed: %+v", durability, s.Activity())
				}
			}
			closeTest(t, s, d)
		}
	}
}
