package index

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// How lines of badger begin whose first argument is the number of a compactor.
const (
	// tableMerged comes when the entries of a table have been merged, before the table is written, on the goroutine that merges the
	// next one then, and without a lock. Its other arguments are the keys of the table, those left out, and how long it took.
	tableMerged = "[%d] LOG Compact. Added"
	mergeDone   = "[Compactor: %d] Compaction for level: %d DONE"
	mergeFailed = "[Compactor: %d] LOG Compact FAILED" // and the error
)

// flushFailed is how badger's line begins when it could not write a memtable to a table. Its argument is the error.
const flushFailed = "error flushing memtable to disk"

// mergeForced is how the line begins that Flatten logs before each merge.
const mergeForced = "Attempting to compact with"

// logger passes badger's log lines on, and tells the index of merges and failures. What badger calls info is detail to us.
type logger struct {
	log *slog.Logger
	x   *Index
}

func (l logger) line(level slog.Level, format string, args []any) {
	if l.log.Enabled(context.Background(), level) {
		l.log.Log(context.Background(), level, "badger: "+strings.TrimSpace(fmt.Sprintf(format, args...)))
	}
}

func (l logger) Infof(format string, args ...any) {
	l.line(slog.LevelDebug, format, args)
	if strings.HasPrefix(format, mergeForced) {
		l.x.beforeForcedMerge()
	}
}

func (l logger) Errorf(format string, args ...any) {
	l.line(slog.LevelError, format, args)
	if strings.HasPrefix(format, flushFailed) {
		l.x.changes.fail()
		l.x.failed(args[0].(error))
	}
}

func (l logger) Warningf(format string, args ...any) {
	l.line(slog.LevelWarn, format, args)
	if strings.HasPrefix(format, mergeFailed) && l.x.changes.runs(args[0].(int)) {
		l.x.changes.fail()
		l.x.failed(args[1].(error))
		l.x.changes.restore()
		l.x.changes.end(args[0].(int))
	}
}

func (l logger) Debugf(format string, args ...any) {
	l.line(slog.LevelDebug-4, format, args)
	switch {
	case strings.HasPrefix(format, mergeDone):
		l.x.changes.end(args[0].(int))
	case strings.HasPrefix(format, tableMerged):
		l.x.keepDeletions()
		if a := l.x.advisorIfOpen(); a != nil {
			a.merging()
		}
		l.x.changes.merged(args[0].(int), args[1].(uint64))
		if l.x.pace != nil {
			l.x.pace.pause(args[3].(time.Duration))
		}
		l.x.awaitRoom()
	}
}
