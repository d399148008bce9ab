package server

import "golang.org/x/sys/unix"

// States of TCP, as in netinet/tcp_fsm.h.
const (
	tcpClosed    = 0
	tcpCloseWait = 5
)

// inspect returns the state of a TCP socket, or the zero state if the kernel does not report it.
func inspect(fd uintptr) socketState {
	info, err := unix.GetsockoptTCPConnectionInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_CONNECTION_INFO)
	if err != nil {
		return socketState{reset: err == unix.ECONNRESET}
	}
	return socketState{ended: info.State == tcpCloseWait, reset: info.State == tcpClosed}
}

// unacked reports whether the other machine has yet to acknowledge something that was sent.
func unacked(fd uintptr) bool {
	n, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_NWRITE)
	return err == nil && n > 0
}

// limitUnsent keeps the kernel from taking megabytes for a client that does not read. It does not limit the bytes that are under way.
func limitUnsent(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, 32<<10)
}

func closedAfterWait(uintptr) bool { return false }
