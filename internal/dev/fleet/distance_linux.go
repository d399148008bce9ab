package fleet

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// Distance delays each packet from one node to another by exactly d, and keeps their order. Heal leaves the distances as they
// are. It needs /dev/net/tun, and cannot be used together with Delay.
func (l *Lab) Distance(from, to int, d time.Duration) (err error) {
	if l.slow == nil {
		if l.slow, err = newSlowPath(l); err != nil {
			return err
		}
	}
	known, routed := l.slow.lines.LoadOrStore(ends{l.slow.devices[from], l.slow.devices[to]}, &line{delay: d})
	if !routed {
		return l.nodes[from].run(fmt.Sprintf("ip route replace %s/32 dev %s src %s", l.Address(to), detour, l.Address(from)))
	}
	way := known.(*line)
	way.mu.Lock()
	defer way.mu.Unlock()
	way.delay = d
	return nil
}

// ends are the devices of a sender and a receiver.
type ends struct{ from, to io.Writer }

// line is the way from one node to another.
type line struct {
	mu      sync.Mutex
	delay   time.Duration
	packets [][]byte // on their way, oldest first
}

// send delivers a packet after the delay. Timers may fire out of order, so each one delivers the oldest packet.
func (l *line) send(to io.Writer, packet []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.packets) == mostOnTheWay {
		return
	}
	l.packets = append(l.packets, packet)
	time.AfterFunc(l.delay, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		_, _ = to.Write(l.packets[0]) // lost, if the device is closed or full
		l.packets = l.packets[1:]
	})
}
