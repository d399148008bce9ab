package storage

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// A commit waits for the journal while the sync of another one fails. The failed frame must stay the last one, which the next start
// writes again. Else that start acknowledges as unchanged what is not on the disk.
func TestAFailedSyncBeforeAWaitingCommitIsWrittenAgain(t *testing.T) {
	path, restarted, image := t.TempDir(), t.TempDir(), t.TempDir()
	k, o := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, peerObject(7, 2, noise("new", 24000))
	s, d := openTest(t, path, Options{Partitions: 4})
	_, err := s.Merge(t.Context(), k, peerObject(7, 1, "old"), replica.MergeOptions{})
	must(t, err)
	from, to, waiting := s.journal.at.end.Load(), int64(0), make(chan error, 1)
	spySync(s, func(f segmentFile) error {
		if to != 0 {
			return f.Sync()
		}
		to = s.journal.at.end.Load()
		go func() { waiting <- s.AddFrame() }()
		time.Sleep(100 * time.Millisecond) // a disk that fails takes its time
		return syscall.EIO
	})
	if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{}); !errors.Is(err, ErrCommit) {
		t.Fatal(err)
	}
	t.Log("the waiting commit:", <-waiting)
	unwritten := extentInFile{segmentName(s.journal.at.id), from, to &^ (sectors - 1)} // its last page goes with the next frame
	copyDir(t, path, restarted)                                                        // what the page cache shows
	closeTest(t, s, d)

	again := false
	s, _ = openTest(t, restarted, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return watchedWrites{f, from, &again} }})
	ack, err := s.Merge(t.Context(), k, o, replica.MergeOptions{})
	if err != nil || !ack.Fsynced {
		t.Fatal(ack, err)
	}
	copyDir(t, restarted, image)
	if !again {
		journalDamage{unwritten, "zeros"}.apply(t, image)
	}
	s, _ = openTest(t, image, Options{Partitions: 4})
	if v := string(get(t, s, k).Record.Siblings[0].Value); v == "old" {
		mark, _ := s.Marks(1)
		t.Errorf("acknowledged as synced (changed: %v), and after a power cut the key has %q; marks: %v", ack.Changed, v, mark)
	}
}
