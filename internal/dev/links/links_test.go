package links

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

const peer = "127.0.0.1:1"

// echo is a Dialer whose peer sends everything back.
func echo(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, far)
	}()
	return near, nil
}

func dialEcho(t *testing.T, l *Links) net.Conn {
	t.Helper()
	c, err := l.Dial(t.Context(), peer, echo)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Close()
		time.Sleep(2 * patience) // the end travels like bytes
	})
	return c
}

// roundTrip sends a hundred pieces, and returns when all have come back.
func roundTrip(c net.Conn) (time.Duration, error) {
	start := time.Now()
	go func() {
		for i := range 100 {
			_, _ = c.Write([]byte{byte(i)})
		}
	}()
	got := make([]byte, 100)
	_, err := io.ReadFull(c, got)
	for i := range got {
		if err == nil && got[i] != byte(i) {
			err = errors.New("out of order")
		}
	}
	return time.Since(start), err
}

func TestADelayAddsOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Links
		l.Set(Table{peer: {Out: Way{Delay: 30 * time.Millisecond}, In: Way{Delay: 40 * time.Millisecond}}})
		start := time.Now()
		c := dialEcho(t, &l)
		if took := time.Since(start); took != 70*time.Millisecond {
			t.Errorf("the dial took %v", took)
		}
		if took, err := roundTrip(c); took != 70*time.Millisecond || err != nil {
			t.Errorf("100 pieces took %v, %v", took, err)
		}
		l.Set(nil)
		if took, err := roundTrip(c); took != 0 || err != nil {
			t.Errorf("without a delay: %v, %v", took, err)
		}
	})
}

func TestACutIsSilence(t *testing.T) {
	for name, cut := range map[string]Link{"out": {Out: Way{Cut: true}}, "in": {In: Way{Cut: true}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var l Links
				c := dialEcho(t, &l)
				l.Set(Table{peer: cut})
				time.AfterFunc(time.Second, func() { l.Set(nil) })
				if took, err := roundTrip(c); took != time.Second || err != nil {
					t.Errorf("over a cut of a second: %v, %v", took, err)
				}
				l.Set(Table{peer: cut})
				if took, err := roundTrip(c); took != patience || err == nil {
					t.Errorf("over a lasting cut: %v, %v", took, err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if _, err := l.Dial(ctx, peer, echo); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("a dial: %v", err)
				}
			})
		})
	}
}
