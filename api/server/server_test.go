package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Browsers and load balancers connect ahead of their requests. A node that stops does not wait for what they may never ask.
func TestShutdownDoesNotWaitForSilentConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSite()
		p := apitest.NewPipes()
		server := New(Options{}, w)
		go server.Serve(p)
		old := p.Dial()
		defer old.Close()
		time.Sleep(2 * time.Second)
		young := p.Dial()
		defer young.Close()
		synctest.Wait()
		begun := time.Now()
		if err := server.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		if took := time.Since(begun); took > 2*time.Second {
			poll.TimedOut(t, "the stop took %v", took)
		}
	})
}

func TestHeaders(t *testing.T) {
	w := newSite()
	addr := w.serve(t, Options{})
	if res := askAt(t, addr, "GET /kv/b/none HTTP/1.1\r\nHost: x\r\nX: "+strings.Repeat("x", 64<<10)+"\r\n\r\n"); res.StatusCode != 404 {
		t.Errorf("a header of 64 KiB: %d", res.StatusCode)
	}
	if res := askAt(t, addr, "GET /kv/b/k HTTP/1.1\r\nHost: x\r\nX: "+strings.Repeat("x", 200<<10)+"\r\n\r\n"); res.StatusCode != 431 {
		t.Errorf("a header of 200 KiB: %d", res.StatusCode)
	}
}
