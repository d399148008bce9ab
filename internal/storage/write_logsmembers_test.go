package storage

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// gaining is the placement of a node that is being filled with the slice of logKey.
var gaining = changelog.Placement{Filling: []int{1}}

func TestLogWhileFilling(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	at := logEnd(t, s)
	merge := func(key string, o vclock.Object, fill replica.Fill) {
		_, err := s.Merge(t.Context(), logKey(key), o, replica.MergeOptions{Fill: fill})
		must(t, err)
	}
	for _, key := range []string{"1", "2", "3"} {
		merge(key, peerObject(2, 2, "v"), replica.FillFirst)
	}
	at = wantLog(t, s, at)
	merge("1", peerObject(2, 1, "older"), replica.FillFirst) // the key has a record
	merge("2", peerObject(2, 1, "older"), replica.FillLater)
	merge("3", vclock.Object{}, replica.FillLater)
	merge("4", peerObject(2, 1, "v"), replica.FillLater)
	wantLog(t, s, at, "1", "2", "3", "4")
}

func TestEntriesAreRepeatedWhenTheChangeHasEnded(t *testing.T) {
	var clock logClock
	var allowed atomic.Int64 // commits
	allowed.Store(1 << 30)
	disk, o := newDisk(t), Options{Now: clock.now, Commit: func(commit func() error) error {
		if allowed.Add(-1) < 0 {
			return notWritten{ErrFull}
		}
		return commit()
	}}
	s, _ := openDisk(t, disk, o)
	crash := func() {
		must(t, disk.PowerCut())
		_ = s.Close()
		s, _ = openDisk(t, disk, o)
	}
	startLog(t, s)
	put(t, s, logKey("before"), "v")
	noteEpochs(t, s, 1, 2, gaining)
	put(t, s, logKey("gained"), "v")
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "kept"}, "v")
	crash()
	clock.pass(2 * logKeep)
	tidyLogs(t, s) // keeps the entries since the change began
	at := logEnd(t, s)

	allowed.Store(1) // the duty is stored, and not done
	noteEpochs(t, s, 2, 2, changelog.Placement{})
	if page := scanLog(t, s, replica.LogScan{From: at}); !page.Owes || page.Oldest != 2 || len(page.Entries) > 0 {
		t.Fatalf("%+v", page)
	}
	must(t, disk.PowerCut())
	allowed.Store(1 << 30)
	crash()
	noteEpochs(t, s, 2, 3, changelog.Placement{})
	tidyLogs(t, s)
	wantLog(t, s, at, "gained")
	if page := scanLog(t, s, replica.LogScan{From: at}); page.Owes || page.Oldest != 2 || page.Newest != 3 {
		t.Fatalf("%+v", page)
	}
}

// A change of members may take days. Only the entries that the log has to repeat wait for its end.
func TestEntriesFromBeforeAFillingAreTrimmed(t *testing.T) {
	var clock logClock
	s := openMemory(t, Options{Now: clock.now})
	startLog(t, s)
	first := logEnd(t, s)
	put(t, s, logKey("before"), "v")
	second := logEnd(t, s)
	noteEpochs(t, s, 1, 2, gaining)
	put(t, s, logKey("gained"), "v")
	clock.pass(2 * logKeep)
	tidyLogs(t, s)
	wantRefusal(t, s, replica.LogScan{From: first}, replica.ErrLogTrimmed)
	wantLog(t, s, second, "gained")
}

// The node misses the end of one change, and is filled again in the next.
func TestRepetitionAcrossChanges(t *testing.T) {
	s := openMemory(t, Options{})
	startLog(t, s)
	noteEpochs(t, s, 1, 2, gaining)
	const keys = 2500
	mergeMany(t, s, keys, func(i int) string { return fmt.Sprint(i) }, peerObject(2, 1, "v"))
	for _, epochs := range [][2]uint64{{2, 3}, {3, 3}} {
		at, p := logEnd(t, s), gaining
		if epochs[0] == epochs[1] {
			p = changelog.Placement{}
		}
		noteEpochs(t, s, epochs[0], epochs[1], p)
		noteEpochs(t, s, 1, 2, gaining) // late news
		tidyLogs(t, s)
		if end := logEnd(t, s); end.Number-at.Number != keys {
			t.Fatalf("epochs %v: %d entries were repeated", epochs, end.Number-at.Number)
		}
	}
}

func TestLateLogBeginsAnewWhenTheChangeHasEnded(t *testing.T) {
	for name, c := range map[string]struct {
		records bool
		p       changelog.Placement
		want    error
	}{
		"filling had begun":        {true, gaining, replica.ErrLogRun},
		"no copy had come":         {false, gaining, nil},
		"the node is not filled":   {true, changelog.Placement{}, nil},
		"the region has no copies": {false, changelog.Placement{Absent: true}, replica.ErrLogRun},
	} {
		t.Run(name, func(t *testing.T) {
			s := openMemory(t, Options{})
			noteEpochs(t, s, 1, 2, c.p)
			if c.records {
				put(t, s, logKey("1"), "v")
			}
			startLog(t, s)
			at := logEnd(t, s)
			noteEpochs(t, s, 2, 2, changelog.Placement{})
			wantRefusal(t, s, replica.LogScan{From: at}, c.want)
		})
	}
}

func TestFormerMemberBeginsItsLogLikeANewOne(t *testing.T) {
	s := openMemory(t, Options{Partitions: 2})
	must(t, s.SetLogs(t.Context(), map[string]time.Duration{"b": logKeep}))
	wantRefusal(t, s, replica.LogScan{End: true}, replica.ErrNoLog) // it knows no epoch yet
	startLog(t, s)
	put(t, s, logKey("old"), "v")
	at := logEnd(t, s)
	must(t, s.Forget(t.Context(), []int{0, 1}))
	noteEpochs(t, s, 4, 5, gaining)
	wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogRun)
	put(t, s, logKey("new"), "v")
	at = wantLog(t, s, replica.LogPosition{}, "new")
	noteEpochs(t, s, 5, 5, changelog.Placement{})
	tidyLogs(t, s)
	wantLog(t, s, at, "new")
}

func TestTwoLossesEndACursor(t *testing.T) {
	near := func(id byte) changelog.Member { return changelog.Member{ID: ring.NodeID{id}, Near: true} }
	removed := func(m changelog.Member) changelog.Member { m.Removed = true; return m }
	a, b, c, far := near(1), near(2), near(3), changelog.Member{ID: ring.NodeID{4}}
	type step struct {
		oldest, newest uint64
		single         uint64
		members        []changelog.Member
	}
	of := func(m ...changelog.Member) []changelog.Member { return m }
	for name, x := range map[string]struct {
		steps     []step
		near, all uint64 // the oldest epochs that are accepted
	}{
		"one removal":                {[]step{{1, 2, 0, of(a, b, removed(c), far)}, {2, 2, 0, of(a, b, far)}}, 0, 0},
		"two at once":                {[]step{{1, 2, 0, of(a, removed(b), removed(c), far)}}, 2, 2},
		"two leaves":                 {[]step{{1, 2, 0, of(a, b, c, far)}, {2, 3, 0, of(a, b, far)}, {3, 3, 0, of(a, far)}}, 2, 2},
		"a leave that has not ended": {[]step{{2, 2, 0, of(a, b, far)}, {2, 3, 0, of(a, b, far)}}, 0, 0},
		"one far":                    {[]step{{2, 2, 0, of(a, b, c)}, {2, 3, 0, of(a, b, removed(c))}}, 0, 2},
		"three":                      {[]step{{2, 2, 0, of(a, b, far)}, {3, 3, 0, of(a, far)}, {4, 4, 0, of(a)}}, 2, 3},
		"a single copy":              {[]step{{2, 2, 2, of(a, b, c, far)}, {2, 3, 2, of(a, b, c, far)}, {3, 3, 0, of(a, b, c, far)}}, 3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			disk := newDisk(t)
			s, _ := openDisk(t, disk, Options{Durability: OS})
			noteEpochs(t, s, 1, 1, changelog.Placement{}, a, b, c, far)
			startLog(t, s)
			for _, st := range x.steps {
				noteEpochs(t, s, st.oldest, st.newest, changelog.Placement{SingleNear: st.single}, st.members...)
				must(t, disk.PowerCut())
				_ = s.Close()
				s, _ = openDisk(t, disk, Options{Durability: OS})
			}
			for all, least := range map[bool]uint64{false: x.near, true: x.all} {
				scanLog(t, s, replica.LogScan{End: true, Epoch: least, AllRegions: all})
				if least > 0 {
					wantRefusal(t, s, replica.LogScan{End: true, Epoch: least - 1, AllRegions: all}, replica.ErrLogLosses)
				}
			}
		})
	}
}
