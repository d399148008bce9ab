package replica

import "errors"

// LogPosition says how far a follower has read one member's log of a bucket. The zero value is no position.
type LogPosition struct {
	Run    uint64 // the random id that the log got when it began, or at the member's last start; never 0
	Number uint64 // the entries up to this number are read
	Seen   uint64 // the log's last number at the time of the scan; at least Number
}

// LogScan asks a member for entries of its log.
type LogScan struct {
	Bucket, Prefix string
	From           LogPosition
	// Since applies if From is zero. The scan then shows the entries from this time on, in Unix milliseconds, and is refused if any of
	// them may be gone. With 0 it shows the whole log.
	Since int64
	// Epoch is the cursor's epoch. The scan is refused if the log has noted two losses in later epochs.
	Epoch uint64
	// AllRegions counts the losses of all regions, as a strong bucket needs. Otherwise those of the member's region count.
	AllRegions bool
	// End asks only for the position at the end of the log. From and Since are then ignored.
	End bool
	// Limit bounds the entries of the answer. 0 and values above MaxLogEntries mean MaxLogEntries.
	Limit int
	// Ahead asks for up to MaxLogAhead entries in place of Limit.
	Ahead bool
	// Young applies if From is zero. It accepts a log that began after Since, if the log has kept all its entries.
	Young bool
	// Pin makes the log keep its present entries, although their keys change again. Trimming goes on.
	Pin bool
}

const (
	// MaxLogEntries is the most entries in a LogPage, and MaxLogAhead the most with LogScan.Ahead.
	MaxLogEntries, MaxLogAhead = 1000, 16 << 10
	// LogExpiryMargin is how many milliseconds after an expiry its entry comes. The clock of the node that reads the key may be behind.
	LogExpiryMargin = 1000
)

// LogEntry says that the member's copy of a key has changed.
type LogEntry struct {
	Number uint64
	Key    string
}

// LogPage is the answer to a LogScan. Reads of the member show every change that its entries stand for.
type LogPage struct {
	Entries []LogEntry  // in the order of their numbers; a key may occur twice
	Next    LogPosition // behind all entries that the scan has looked at
	More    bool        // the scan stopped before the end of the log, perhaps without any entry
	Owes    bool        // the member has yet to repeat entries after a change of members, or to log overdue expiries
	// Oldest and Newest are the live epochs, as far as the log has taken note of them.
	Oldest, Newest uint64
	Pinned         bool // the log has honoured LogScan.Pin, which release 0.4 does not
}

// Before returns the position from which a later scan shows Entries[i] and all that follow it.
func (p LogPage) Before(i int) LogPosition {
	return LogPosition{Run: p.Next.Run, Number: p.Entries[i].Number - 1, Seen: p.Next.Seen}
}

// ErrNoLog means that the member keeps no log of the bucket now. It may not have heard of the bucket's properties yet.
var ErrNoLog = errors.New("the member keeps no log of the bucket's changes")

// The refusals of a scan. After each of them, the follower must start over.
var (
	// ErrLogTrimmed means that entries which the follower has not read are gone.
	ErrLogTrimmed = errors.New("the member no longer has all changes since the cursor")
	// ErrLogRun means that the position is not of this log, or that the log has gone back since.
	ErrLogRun = errors.New("the member's log of changes has begun anew")
	// ErrLogLosses means that too many logs have gone with their members since the cursor's epoch.
	ErrLogLosses = errors.New("too many members have gone since the cursor was last up to date")
)
