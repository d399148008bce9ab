package storage

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
)

// slowMerge is a logger that holds up badger's first merge of tables until goOn is closed.
type slowMerge struct {
	slog.Handler
	first     sync.Once
	compactor chan string // gets who makes that merge
	goOn      chan struct{}
}

func (h *slowMerge) Enabled(context.Context, slog.Level) bool { return true }

func (h *slowMerge) Handle(_ context.Context, r slog.Record) error {
	if who, _, merged := strings.Cut(r.Message, " LOG Compact. Added"); merged {
		first := false
		if h.first.Do(func() { first = true }); first {
			h.compactor <- strings.TrimPrefix(who, "badger: ")
			<-h.goOn
		}
	}
	return nil
}

// A hint is in the tables of a node's first merge, and its deletion in later ones. While that merge takes long, badger merges the later tables
// with each other. It finds nothing in lower levels, and must keep the deletion all the same: else the hint brings back a key that was reaped.
func TestADeletionOutlivesASlowFirstMerge(t *testing.T) {
	tier.Heavy(t)
	for _, takes := range []time.Duration{0, time.Minute} {
		t.Run(takes.String(), func(t *testing.T) {
			untilTried(t, func(t *testing.T) bool { return slowFirstMerge(t, takes) })
		})
	}
}

// untilTried runs a story in bubbles until it reports that compactor 1 has made the first merge.
func untilTried(t *testing.T, story func(*testing.T) bool) {
	for range 40 { // only compactor 0 merges within level 0, and badger draws who begins
		now, tried := time.Now(), false
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(now)) // the age of a table is that of its file
			tried = story(t)
		})
		if tried {
			return
		}
	}
	t.Fatal("compactor 1 never made the first merge")
}

func slowFirstMerge(t *testing.T, takes time.Duration) (tried bool) {
	h := &slowMerge{Handler: slog.DiscardHandler, compactor: make(chan string, 1), goOn: make(chan struct{})}
	goOn := sync.OnceFunc(func() { close(h.goOn) })
	defer goOn()
	s, d := openTest(t, t.TempDir(), Options{Partitions: 4, Logger: slog.New(h), tune: smallMemTables})
	time.Sleep(time.Second) // both compactors run
	table := func() {
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "other"}, "v")
		must(t, s.flush(t.Context()))
	}
	k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
	hint := putHint(t, s, target, k, peerObject(7, 1, "secret"))
	for len(h.compactor) == 0 {
		table()
		time.Sleep(100 * time.Millisecond) // the compactors look
	}
	if <-h.compactor != "[1]" {
		return false
	}
	if deleted, err := s.DeleteHint(t.Context(), target, k, hint.Digest); err != nil || !deleted { // it was delivered
		t.Fatal(deleted, err)
	}
	for range 5 {
		table()
	}
	time.Sleep(takes)
	goOn()
	time.Sleep(time.Minute)
	if said := enter(t, s, 1, 5, false, replica.Statement{Key: k}); !said[0] { // the key is deleted, and reaped
		t.Fatal("not confirmed")
	}
	closeTest(t, s, d)
	s, _ = openTest(t, d.Path(), Options{Partitions: 4})
	for _, h := range allHints(t, s, target, 10, 0) {
		t.Errorf("the node hands out %q of the reaped key, in round %d", h.Object.Siblings[0].Value, h.Round)
	}
	return true
}
