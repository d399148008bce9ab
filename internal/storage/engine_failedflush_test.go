package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/vclock"
)

// badger cannot make the file of its next memtable while the store has it write a table, as without a file descriptor or an inode. From then on
// it panics at each read, and ends the process at the next commit. No record is damaged, so none may be replaced as a damaged one.
func TestAFailedFlushReplacesNoRecord(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	for _, next := range []string{"mint", "merge", "heal"} {
		t.Run(next, func(t *testing.T) {
			o := Options{Partitions: 4, CacheBytes: -1, Alone: func(replica.Key) bool { return next == "mint" }}
			if path := os.Getenv("FAILED_FLUSH"); path != "" {
				s, _ := openTest(t, path, o)
				<-s.forest.built
				_, newest, err := index.Memtables(s.dir.data())
				must(t, err)
				obstacle := filepath.Join(s.dir.data(), fmt.Sprintf("%05d.mem", newest+1))
				must(t, os.Mkdir(obstacle, 0o700))
				put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "other"}, "v")
				s.inTables.Store(0)
				_, err = s.Confirm(t.Context(), 1, true, []replica.Statement{{Key: k}}) // as a reaper asks
				must(t, os.Remove(obstacle))
				fmt.Println("child: confirm:", err, "; healthy:", s.Healthy())
				_, err = s.Get(k)
				fmt.Println("child: read:", err)
				switch next {
				case "mint": // one replica, and a write without a context, which is to become a sibling
					_, _, err = s.Mint(t.Context(), k, vclock.Write{Value: []byte("sibling")}, nil)
				case "merge":
					_, err = s.Merge(t.Context(), k, peerObject(7, 1, "older"), replica.MergeOptions{})
				case "heal": // what the node does by itself after that read, if the others have not got the write yet
					_, err = s.Merge(t.Context(), k, peerObject(7, 1, "older"), replica.MergeOptions{Heal: true})
				}
				fmt.Println("child: write:", err)
				os.Exit(0)
			}
			path := t.TempDir()
			s, d := openTest(t, path, o)
			_, err := s.Merge(t.Context(), k, peerObject(7, 2, "acknowledged"), replica.MergeOptions{})
			must(t, err)
			closeTest(t, s, d)
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAFailedFlushReplacesNoRecord$/^"+next+"$", "-test.timeout=30s")
			child.Env = append(os.Environ(), "FAILED_FLUSH="+path)
			out, err := child.CombinedOutput()
			t.Logf("%v: %.700s", err, out)
			if !strings.Contains(string(out), "child: read:") {
				t.Fatal("the child did not get to its write")
			}
			s, _ = openTest(t, path, o)
			st := get(t, s, k)
			var values []string
			for _, sibling := range st.Record.Siblings {
				if string(sibling.Value) == "acknowledged" {
					return
				}
				values = append(values, string(sibling.Value))
			}
			mark, _ := s.Marks(1)
			t.Errorf("the key has %q, incomplete: %v, marks: %v", values, st.Incomplete, mark)
		})
	}
}

// The same failure in a commit of the store, whose goroutine is held up while it logs. The store is not unhealthy yet.
func TestAFailedCommitShowsNoRecordAsCorrupt(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	var s *Store
	var read error
	hook := logHook{slog.DiscardHandler, "commit failed", func() { _, read = s.Get(k) }}
	s, _ = openTest(t, t.TempDir(), Options{Partitions: 4, CacheBytes: -1, Logger: slog.New(hook), tune: smallMemTables})
	<-s.forest.built
	put(t, s, k, "acknowledged")
	must(t, os.Mkdir(filepath.Join(s.dir.data(), "00002.mem"), 0o700))
	for i := 0; i < 1000 && s.PutMeta("filler", make([]byte, 8<<10)) == nil; i++ {
	}
	if s.Healthy() == nil {
		t.Fatal("no commit has failed")
	}
	if errors.Is(read, ErrCorrupt) {
		t.Errorf("a batch would replace it: %v", read)
	}
}
