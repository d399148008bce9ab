package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// lockLines has a line for each lock for which callers of one client wait.
type lockLines struct {
	mu     sync.Mutex
	byPath map[string]*lockLine
}

// lockLine is the waiters of one lock. Only the waiter that has the turn asks the cluster. The turn passes when the lock is taken,
// so a holder whose key was deleted blocks nobody.
type lockLine struct {
	members int           // guarded by the mutex of lockLines
	tried   chan struct{} // closed after the first member's first attempt
	turn    queue
	refusal atomic.Pointer[error] // matches ErrLocked and names the latest holder; nil: no member has found the lock held
}

// join returns the line of a lock, and reports whether the caller has begun it. The caller must call leave.
func (s *lockLines) join(path string) (line *lockLine, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if line = s.byPath[path]; line == nil {
		line = &lockLine{tried: make(chan struct{}), turn: queue{free: 1}}
		s.byPath[path] = line
	}
	line.members++
	return line, line.members == 1
}

func (s *lockLines) leave(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	line := s.byPath[path]
	if line.members--; line.members == 0 {
		delete(s.byPath, path)
	}
}

// acquire takes the lock of l, and waits while it is held.
func (s *lockLines) acquire(ctx context.Context, l *lease) error {
	path := l.b.path(l.key)
	line, first := s.join(path)
	defer s.leave(path)
	if err := line.begin(ctx, l, first); !errors.Is(err, ErrLocked) {
		return err
	}
	if err := line.turn.enter(ctx, ticket{}); err != nil {
		return fmt.Errorf("%w: %w", *line.refusal.Load(), err)
	}
	defer line.turn.leave()
	return line.compete(ctx, l)
}

// begin makes a member's first attempt, unless another member has found the lock held. If the first member fails, the others try
// at the same time, so that a dead cluster does not fail them one by one.
func (line *lockLine) begin(ctx context.Context, l *lease, first bool) error {
	if first {
		defer close(line.tried)
		return line.try(ctx, l)
	}
	select {
	case <-line.tried:
	case <-ctx.Done():
	}
	if refusal := line.refusal.Load(); refusal != nil && ctx.Err() == nil {
		return *refusal
	}
	return line.try(ctx, l)
}

// try makes one attempt, and records the holder for the other members.
func (line *lockLine) try(ctx context.Context, l *lease) error {
	err := l.take(ctx)
	if err == nil {
		line.refusal.Store(new(lockedBy([]byte(l.value))))
	} else if errors.Is(err, ErrLocked) {
		line.refusal.Store(&err)
	}
	return err
}

// compete tries again after each release. It outlasts failures that may pass.
func (line *lockLine) compete(ctx context.Context, l *lease) error {
	for err := *line.refusal.Load(); err != nil; err = line.try(ctx, l) {
		switch {
		case errors.Is(err, ErrLocked):
			if err := l.awaitRelease(ctx); err != nil {
				return err
			}
		case ctx.Err() == nil && mayPass(err):
			_ = sleep(ctx, time.Second) // the check below notices the end of ctx
		default:
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
	return nil
}
