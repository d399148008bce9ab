package storage

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// openShrinkable returns a store, and a function that leaves its disk so many bytes above a level's mark.
func openShrinkable(t *testing.T, o Options) (*Store, func(diskguard.Level, int64)) {
	d := newSpace(256<<20, 256<<20)
	o.Partitions, o.Durability, o.Statfs = 2, OS, d.statfs
	s, _ := openTest(t, t.TempDir(), o)
	<-s.forest.built
	return s, func(l diskguard.Level, above int64) {
		s.guard.Measure()
		d.free.Store(uint64(int64(s.guard.Mark(l)) + above))
		s.guard.Measure()
	}
}

func TestTheRoomForTombstonesIsKept(t *testing.T) {
	s, leave := openShrinkable(t, Options{})
	const keys = 500
	for i := range keys {
		mustMint(t, s, numberedKey(i), keyedWrite(1, 1))
	}
	before, _ := s.Contents()
	_, kept := s.reserve()
	leave(diskguard.NoReplica, -1<<20)
	for i := range keys {
		mustMint(t, s, numberedKey(i), vclock.Write{Deleted: true, LastWriteWins: true})
	}
	after, _ := s.Contents()
	if _, left := s.reserve(); after.Bytes <= before.Bytes || after.Bytes > before.Bytes+int64(kept) || left != 0 {
		t.Errorf("%+v became %+v, with a reserve of %d bytes and then %d", before, after, kept, left)
	}
	dead := get(t, s, numberedKey(0)).Record.Object
	if _, err := s.PutHint(t.Context(), ring.NodeID{9}, numberedKey(0), dead, 0); !errors.Is(err, ErrFull) {
		t.Errorf("a hint takes that room: %v", err)
	}
}

func TestAShortDiskNotesOnlyPromisedRequests(t *testing.T) {
	var clock logClock
	s, leave := openShrinkable(t, Options{Now: clock.now})
	mustMint(t, s, logKey("roomy"), keyedWrite(1, 1))
	mustMint(t, s, logKey("old"), keyedWrite(1, 1))
	clock.pass(2 * time.Minute)
	mustMint(t, s, logKey("young"), keyedWrite(1, 1))
	clock.pass(59 * time.Minute)
	for _, key := range []string{"roomy", "old", "young"} {
		mustMint(t, s, logKey(key), vclock.Write{Deleted: true, LastWriteWins: true})
		leave(diskguard.NoClient, -1)
	}
	if found, _ := candidatesAt(t, s, 0, clock.now().Add(time.Minute)); fmt.Sprint(found) != "[old]" {
		t.Errorf("candidates: %v", found)
	}
}

func TestLogsAreTrimmedBeforeWritesAreRefused(t *testing.T) {
	s, leave := openShrinkable(t, Options{})
	startLog(t, s)
	must(t, s.SetLogs(t.Context(), map[string]time.Duration{"b": logKeep, "quiet": logKeep}))
	put(t, s, replica.Key{Bucket: "quiet", Key: "k"}, "v")
	slow := logEnd(t, s)
	for i := range 3000 {
		put(t, s, logKey(fmt.Sprintf("%0500d", i)), "v")
	}
	prompt := logEnd(t, s)
	put(t, s, logKey("last"), "v")
	tidyLogs(t, s)
	scanLog(t, s, replica.LogScan{From: slow})

	leave(diskguard.NoClient, 8<<20)
	tidyLogs(t, s)
	if sizes := s.logs.Sizes(); sizes["b"] > 1<<20 || sizes["quiet"] == 0 || s.Status().Full {
		t.Errorf("sizes %v, status %+v", sizes, s.Status())
	}
	wantRefusal(t, s, replica.LogScan{From: slow}, replica.ErrLogTrimmed)
	wantLog(t, s, prompt, "last")
}

// Nothing is written after the removal, so neither the journal nor the index would get rid of anything by itself.
func TestAFullStoreFreesWhatWasReaped(t *testing.T) {
	s, leave := openShrinkable(t, Options{})
	put(t, s, logKey("kept"), noise("v", 1000))
	for round := range uint64(12) {
		var dead []replica.Statement
		for i := range 200 {
			dead = append(dead, tombstone(t, s, logKey(fmt.Sprintf("%d/%d%01000d", round, i, 0))))
		}
		enter(t, s, 1, round+1, true, dead...)
		_, err := s.Remove(t.Context(), 1, round+1, dead)
		must(t, err)
	}
	leave(diskguard.NoDelete, -1)
	poll.Eventually(t, time.Minute, "the files are small", func() error {
		if journal, _ := s.journal.size(); journal > 1<<20 || s.index.Usage().Tables > 1<<20 {
			return fmt.Errorf("a journal of %d bytes, and an index of %+v", journal, s.index.Usage())
		}
		return nil
	})
	if c, _ := s.Contents(); len(rawKeys(t, s, spaceObject)) != 1 || c.Keys != 1 || !get(t, s, logKey("kept")).Found {
		t.Errorf("%+v", c)
	}
}
