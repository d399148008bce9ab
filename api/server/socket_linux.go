package server

import (
	"time"

	"golang.org/x/sys/unix"
)

// inspect returns the state of a socket, or the zero state if the kernel does not report it.
func inspect(fd uintptr) socketState {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	for {
		if _, err := unix.Poll(fds, 0); err != unix.EINTR {
			break
		}
	}
	return socketState{ended: fds[0].Revents&unix.POLLRDHUP != 0, reset: fds[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0}
}

// unacked reports whether the other machine has yet to acknowledge something that was sent.
func unacked(fd uintptr) bool {
	n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
	return err == nil && n > 0
}

// limitUnsent keeps the kernel from taking megabytes for a client that does not read. It does not limit the bytes that are under way.
func limitUnsent(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, 32<<10)
}

// leastWait tells a client that has given up from one that has only closed its sending side, which happens at once.
const leastWait = 100 * time.Millisecond

// closedAfterWait is gaveUp for a socket.
func closedAfterWait(fd uintptr) bool {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return false
	}
	sinceData, sinceEnd := time.Duration(info.Last_data_recv)*time.Millisecond, time.Duration(info.Last_ack_recv)*time.Millisecond
	closed := info.State == unix.BPF_TCP_CLOSE_WAIT && sinceData-sinceEnd >= leastWait
	reset := info.State == unix.BPF_TCP_CLOSE && sinceData >= leastWait
	return closed || reset
}
