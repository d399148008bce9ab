package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// sessionFile is the session of commands that name the same file. They take turns with it: each would otherwise overwrite what others
// have seen meanwhile.
type sessionFile struct {
	*client.Session
	file *os.File
	size int
}

const (
	sessionPoll    = 10 * time.Millisecond
	maxSessionFile = 1 << 20
)

// openSession waits until no other command has the file, and reads it.
func openSession(ctx context.Context, path string) (*sessionFile, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("--session: %w", err)
	}
	for errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) { // not every disk has locks
		select {
		case <-time.After(sessionPoll):
		case <-ctx.Done():
			_ = f.Close()
			return nil, fmt.Errorf("--session: another command uses the file: %w", ctx.Err())
		}
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSessionFile+1))
	items := strings.TrimPrefix(string(text), "\ufeff")
	if err == nil && (len(text) > maxSessionFile || slices.ContainsFunc(strings.Fields(items), isNoSessionItem)) {
		err = fmt.Errorf("%s is not a session file, and would be overwritten; name a new file", path)
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("--session: %w", err)
	}
	return &sessionFile{client.NewSession(items), f, len(text)}, nil
}

func isNoSessionItem(word string) bool { return word != "new" && !strings.Contains(word, "=") }

// keep writes what the session has seen, and leaves the file to the next command. One write covers the old text, so that a command which is
// killed leaves the old text or the new one.
func (s *sessionFile) keep() error {
	text := s.String() + "\n"
	_, err := s.file.WriteAt(fmt.Appendf(nil, "%-*s", s.size, text), 0)
	if err == nil {
		err = s.file.Truncate(int64(len(text)))
	}
	return errors.Join(err, s.file.Close())
}
