package server

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestAcceptPassesOverAClientThatGaveUp(t *testing.T) { wantFirstAccepted(t, false, "here") }

func TestAcceptTakesEveryClientAfterAFreeze(t *testing.T) { wantFirstAccepted(t, true, "gone") }

func wantFirstAccepted(t *testing.T, frozen bool, want string) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := newConnLimit(8, time.Minute).listener(inner)
	defer l.Close()
	send := func(text string) net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(c, text)
		return c
	}
	gone, patient := send("gone"), send("here")
	defer patient.Close()
	_ = gone.SetReadDeadline(time.Now().Add(2 * leastWait))
	_, _ = gone.Read(make([]byte, 1))
	gone.Close()
	if frozen {
		l.limit.freezes.Simulate()
	}
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if text, err := io.ReadAll(io.LimitReader(c, 4)); string(text) != want {
		t.Errorf("read %q, %v", text, err)
	}
}
