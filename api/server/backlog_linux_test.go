package server

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestStaleConnectionsWaitOnlyAfterALoss(t *testing.T) {
	var b backlog
	began := time.Now()
	for i, c := range []struct {
		at time.Duration
		arrival
		delay time.Duration
	}{
		{0, arrival{waited: time.Minute}, 0},
		{0, arrival{waited: time.Second, gaveUp: true}, 0},
		{time.Second, arrival{waited: staleAfter}, setAsideFor},
		{time.Second, arrival{waited: time.Millisecond}, 0},
		{lossMemory, arrival{waited: staleAfter}, 0},
	} {
		if delay, ok := b.judge(c.arrival, began.Add(c.at)); delay != c.delay || ok == c.gaveUp {
			t.Errorf("connection %d: delay %s, served %t", i, delay, ok)
		}
	}
}

func TestAcceptPassesOverAClientThatGaveUp(t *testing.T) {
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
	_ = gone.SetReadDeadline(time.Now().Add(2 * staleAfter))
	_, _ = gone.Read(make([]byte, 1))
	gone.Close()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if text, err := io.ReadAll(io.LimitReader(c, 4)); string(text) != "here" {
		t.Errorf("read %q, %v", text, err)
	}
}
