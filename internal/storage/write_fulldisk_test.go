package storage

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/vclock"
)

func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		var broken atomic.Bool
		free.Store(10 << 30)
		s, _ := openTest(t, t.TempDir(), Options{MinFree: 1 << 30, Statfs: func(string) (uint64, uint64, error) {
			if broken.Load() {
				return 0, 0, errDisk
			}
			return free.Load(), 100 << 30, nil
		}})
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		n := uint64(0)
		writes := []struct {
			name string
			do   func() error
		}{
			{"client", func() error {
				_, _, err := s.Mint(context.Background(), k, vclock.Write{LastWriteWins: true}, nil)
				return err
			}},
			{"replica", func() error {
				n++
				_, err := s.Merge(context.Background(), k, peerObject(7, n, "x"), replica.MergeOptions{})
				return err
			}},
			{"meta", func() error { return s.PutMeta("m", nil) }},
			{"delete", func() error {
				_, _, err := s.Mint(context.Background(), k, vclock.Write{Deleted: true, LastWriteWins: true}, nil)
				return err
			}},
			{"tombstone", func() error {
				n++
				dead := peerObject(9, n, "")
				dead.Siblings[0].Deleted = true
				_, err := s.Merge(context.Background(), k, dead, replica.MergeOptions{})
				return err
			}},
		}
		check := func(when string, allowed int) {
			t.Helper()
			for i, w := range writes {
				if err := w.do(); (i < len(writes)-allowed) != errors.Is(err, ErrFull) || err != nil && !errors.Is(err, ErrFull) {
					t.Errorf("%s: %s: %v", when, w.name, err)
				}
			}
		}
		time.Sleep(time.Second / 2) // the store's own goroutines measure at whole seconds
		check("free", 5)
		free.Store(1<<30 - 1)
		check("not measured again within a second", 5)
		time.Sleep(time.Second) // virtual
		check("below MinFree", 4)
		if st := s.Status(); !st.Full || st.FullReplica || st.Free >= 1<<30 || st.Free < 1<<30-64<<10 || st.MinFree != 1<<30 || st.Total != 100<<30 {
			t.Errorf("status %+v", st)
		}
		if !get(t, s, k).Found {
			t.Error("cannot read from a full disk")
		}
		free.Store(1<<29 - 1)
		time.Sleep(time.Second)
		check("below a half", 3)
		free.Store(1<<28 - 1)
		time.Sleep(time.Second)
		check("below a quarter", 0)
		broken.Store(true)
		time.Sleep(time.Second)
		check("measuring fails: as before", 0)
		broken.Store(false)
		free.Store(1<<30 + 1)
		if st := s.Status(); !st.Full || !st.FullReplica {
			t.Errorf("status %+v", st)
		}
		time.Sleep(time.Second)
		check("not enough to begin again", 4)
		free.Store(1<<30 + 1<<28)
		time.Sleep(time.Second)
		check("room again", 5)
		// Fast writers are measured by bytes, not only by time.
		free.Store(0)
		for range diskguard.MeasureBytes>>20 + 1 {
			if _, err := s.Merge(context.Background(), k, bigObject(7, n+1, 1<<20), replica.MergeOptions{}); errors.Is(err, ErrFull) {
				return
			}
			n++
		}
		t.Errorf("%d MiB written without measuring the disk", diskguard.MeasureBytes>>20+1)
	})
}

// A store that cannot enter a round confirms nothing. Else the others would enter it, and refuse this node's objects.
func TestAFullDiskConfirmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(10 << 30)
		s, _ := openTest(t, t.TempDir(), Options{MinFree: 1 << 30, Statfs: func(string) (uint64, uint64, error) { return free.Load(), 100 << 30, nil }})
		free.Store(1 << 20)
		time.Sleep(time.Minute)
		_, err := s.Confirm(t.Context(), 1, false, []replica.Statement{{Key: replica.Key{Partition: 1, Bucket: "b", Key: "k"}}})
		if !errors.Is(err, ErrFull) {
			t.Errorf("Confirm says %v", err)
		}
	})
}
