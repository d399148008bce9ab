package server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
)

const getNone = "GET /kv/b/none HTTP/1.1\r\nHost: x\r\n\r\n"

func TestTheLongestIdleConnectionMakesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSite()
		l := w.pipes(t, Options{MaxConns: 3})
		silent, first, second := l.Dial(), l.Dial(), l.Dial()
		for _, c := range []net.Conn{first, second} {
			time.Sleep(time.Second)
			ask(t, c)
		}
		time.Sleep(time.Second)
		ask(t, l.Dial())
		if open(silent) || !open(first) || !open(second) {
			t.Errorf("one more than there is room for: silent %v, first %v, second %v", open(silent), open(first), open(second))
		}
		ask(t, first)
		time.Sleep(time.Second)
		ask(t, l.Dial())
		if !open(first) || open(second) {
			t.Errorf("and another: first %v, second %v", open(first), open(second))
		}
	})
}

func TestConnectionsAtWorkAreNotClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSite()
		l := w.pipes(t, Options{MaxConns: 1})
		release := make(chan struct{})
		w.before = func() { <-release }
		busy := l.Dial()
		apitest.Send(t, busy, getNone)
		next := l.Dial()
		answered := make(chan struct{})
		go func() { defer close(answered); ask(t, next) }()
		time.Sleep(3 * time.Second)
		close(release)
		apitest.Receive(t, bufio.NewReader(busy))
		start := time.Now()
		<-answered
		if took := time.Since(start); took != leastIdle {
			t.Errorf("a client waited %s after the other was answered", took)
		}
	})
}

func TestConnectionsLeaveFilesToTheStore(t *testing.T) {
	for files, want := range map[uint64]int{1: 1, 400: 200, 1024: 512, 1 << 20: 16384, 1<<64 - 1: 16384} {
		if got := maxConns(files); got != want {
			t.Errorf("%d open files: %d connections, want %d", files, got, want)
		}
	}
}

func TestSlowReadersGetWholeAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSite()
		l := w.pipes(t, Options{})
		value := strings.Repeat("x", 1<<20)
		w.put("/kv/b/big", value)
		get := strings.Replace(getNone, "none", "big", 1)
		slow, stuck := l.Dial(), l.Dial()
		apitest.Send(t, stuck, get)
		apitest.Send(t, slow, get)
		res, err := http.ReadResponse(bufio.NewReader(&sips{slow, 64 << 10, 55 * time.Second}), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(res.Body); err != nil || string(body) != value {
			t.Errorf("%d of %d bytes: %v", len(body), len(value), err)
		}
		if open(stuck) {
			t.Error("a client that takes nothing keeps its connection")
		}
	})
}

// sips is a reader that pauses before each few bytes.
type sips struct {
	from  io.Reader
	most  int
	pause time.Duration
}

func (s *sips) Read(b []byte) (int, error) {
	time.Sleep(s.pause)
	return io.ReadFull(s.from, b[:min(len(b), s.most)])
}

// ask does a request.
func ask(t *testing.T, c net.Conn) {
	t.Helper()
	apitest.Send(t, c, getNone)
	if res := apitest.Receive(t, bufio.NewReader(c)); res.StatusCode != 404 {
		t.Errorf("%d", res.StatusCode)
	}
}

// open reports whether the server has not closed a connection.
func open(c net.Conn) bool {
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	defer c.SetReadDeadline(time.Time{})
	_, err := c.Read(make([]byte, 1))
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}
