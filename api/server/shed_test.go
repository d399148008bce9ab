package server

import (
	"bufio"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
)

func TestShedTellsBusyClientsBeforeItClosesIdleOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipes, server := apitest.NewPipes(), New(Options{}, newSite())
		go server.Serve(pipes)
		defer server.Close()
		closes := func(c net.Conn) bool {
			apitest.Send(t, c, "GET /livez HTTP/1.1\r\nHost: n1\r\n\r\n")
			return apitest.Receive(t, bufio.NewReader(c)).Close
		}
		busy, idle := pipes.Dial(), pipes.Dial()
		if closes(busy) || closes(idle) {
			t.Error("connections close before Shed")
		}
		go server.Shed(t.Context())
		time.Sleep(shedTime / 2)
		if !closes(busy) {
			t.Error("the busy client is not told")
		}
		time.Sleep(shedTime)
		if open(idle) {
			t.Error("the idle connection stays")
		}
		if !closes(pipes.Dial()) {
			t.Error("a new connection is kept alive")
		}
		if server.EndShedding(); closes(pipes.Dial()) {
			t.Error("connections close after EndShedding")
		}
	})
}
