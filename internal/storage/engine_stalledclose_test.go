package storage

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/vclock"
)

// A merge takes so long that level 0 is full and a commit waits. Then the merge fails, and no other makes room. The store must come to an end.
func TestAStoreClosesWhenAMergeFailsWhileACommitWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &slowMerge{Handler: slog.DiscardHandler, compactor: make(chan string, 1), goOn: make(chan struct{})}
		tune := func(o *index.Settings) { smallMemTables(o); o.Memtable, o.Level0, o.Level0Most = 256<<10, 2, 3 }
		s, d := openTest(t, t.TempDir(), Options{Partitions: 4, Durability: OS, Logger: slog.New(h), tune: tune})
		time.Sleep(time.Second) // both compactors run
		go func() {
			for i := range 20_000 {
				k := replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprintf("%500d", i)}
				if _, _, err := s.Mint(t.Context(), k, vclock.Write{Deleted: true, LastWriteWins: true}, nil); err != nil {
					return
				}
			}
		}()
		<-h.compactor
		synctest.Wait()
		undo := failNextTable(t, d.data())
		close(h.goOn)
		time.Sleep(time.Minute)
		synctest.Wait()
		undo()
		if s.Healthy() == nil {
			t.Error("the merge has not failed")
		}
		closed := make(chan error, 1)
		go func() { closed <- s.Close() }()
		select {
		case <-closed:
		case <-time.After(time.Hour):
			t.Error("Close has not returned")
			_ = s.index.Close(time.Minute)
		}
	})
}
