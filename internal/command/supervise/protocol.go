package supervise

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The caller and the guard are the same program, and exchange these messages in gob over a socket pair.

// plan is the first message to the guard.
type plan struct {
	Path         string
	Args         []string
	Ignored      []syscall.Signal // the command starts with these signals ignored
	OwnGroup     bool             // the command gets a process group of its own
	WaitChildren bool
	Grace        time.Duration
	Deadline     instant
}

// order is a later message to the guard.
type order struct {
	Deadline  instant        // the new deadline; 0: unchanged
	Signal    syscall.Signal // the caller has got this signal; 0: none
	Delivered bool           // the command has got Signal, too
	Leave     bool           // answers report.Leaving: the caller has passed on all signals up to then
}

// report is a message from the guard.
type report struct {
	Lingering []int // the command has ended, and these processes still run
	Leaving   bool  // the command has exited, and the guard is about to let its children run on

	Done       bool // this is the last report, and has the fields below
	Status     syscall.WaitStatus
	Expired    bool
	NotStarted bool
	Errno      syscall.Errno // why the command could not be started
}

// instant is a reading of the machine's monotonic clock. Unlike a duration, it stays right if a process is stopped before it sends
// or reads the message.
type instant time.Duration

func now() instant {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // cannot fail for this clock
	return instant(t.Nano())
}

// instantOf converts t. A pause between its two readings makes the result earlier, never later.
func instantOf(t time.Time) instant {
	base := now()
	return base + instant(time.Until(t))
}

func (i instant) until() time.Duration { return time.Duration(i - now()) }
