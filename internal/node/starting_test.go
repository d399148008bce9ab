package node

import (
	"log/slog"
	"net/http"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/storage"
)

func TestLivezAnswersWhileTheStoreOpens(t *testing.T) {
	c := settings(t, 1)[0]
	var waiter sync.WaitGroup
	probe := func(*storage.Store) {
		waiter.Go(func() {
			if status, body := do(t, "GET", "http://"+c.HTTP+"/version", nil); status != http.StatusOK {
				t.Errorf("a request that came during the start: %d %s", status, body)
			}
		})
		if status, body := do(t, "GET", "http://"+c.HTTP+"/livez", nil); status != http.StatusOK || string(body) != "ok\n" {
			t.Errorf("/livez: %d %s", status, body)
		}
	}
	tune := func(o *storage.Options, _ *cluster.Config) { o.Opened = probe }
	n, err := Start(t.Context(), c, slog.New(slog.DiscardHandler), Deps{Tune: tune})
	if err != nil {
		t.Fatal(err)
	}
	waiter.Wait()
	if err := n.Stop(); err != nil {
		t.Error(err)
	}
}
