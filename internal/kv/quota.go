package kv

import (
	"context"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/observe/usage"
	"github.com/dunlindb/dunlin/vclock"
)

// Usage measures buckets. Its methods are those of usage.Counter and usage.Quotas.
type Usage interface {
	Count(ctx context.Context, buckets []string) []usage.Figure
	Full(bucket string) (bytes int64, full bool)
}

// QuotaError refuses a write because its bucket has reached its max_size. The attempt has stored nothing.
type QuotaError struct {
	Bucket       string
	Bytes, Limit int64
}

// Error names the bucket.
func (e *QuotaError) Error() string {
	return fmt.Sprintf("bucket %s has reached its max_size", e.Bucket)
}

// Usage returns what each of the distinct buckets holds, without reading keys.
func (s *Service) Usage(ctx context.Context, buckets []string) []usage.Figure {
	if s.usage == nil {
		return make([]usage.Figure, len(buckets))
	}
	return s.usage.Count(ctx, buckets)
}

// overQuota returns a *QuotaError if w would store a value in a full bucket.
func (s *Service) overQuota(w *Write) error {
	if w.Props.MaxSize == 0 || w.Delete || s.usage == nil {
		return nil
	}
	if held, full := s.usage.Full(w.Bucket); full {
		return &QuotaError{Bucket: w.Bucket, Bytes: held, Limit: w.Props.MaxSize}
	}
	return nil
}

// passesQuota accepts an overwrite that is no larger than a value of its key, and the retry of a write that was done. An overwrite may
// lose a race and become a sibling. So a comparison with the sum of the siblings would let a key grow without end.
func (p *plain) passesQuota(ctx context.Context, w Write) (bool, error) {
	overwrites := func() bool { return p.lastWriteWins || w.HasContext }
	if !overwrites() && !w.mayReadContext() && w.IdempotencyKey == "" {
		return false, nil
	}
	w.id = w.newID()
	req := p.readRequest(&w)
	if w.id.Client {
		req.Request = w.id
	}
	got, err := p.coordinator.Get(ctx, req)
	if err != nil {
		return false, &ReadError{err}
	}
	if earlier, err := p.applyRead(&w, got); earlier != nil || err != nil { // it may give w a context
		return earlier != nil, err
	}
	asLarge := func(s vclock.Sibling) bool { return len(s.Value) >= len(w.Value) }
	return overwrites() && slices.ContainsFunc(p.view(got.Object).Live, asLarge), nil
}

// passesQuota accepts a change that does not enlarge its key's value, and the retry of a change that was done.
func (t *typed) passesQuota(ctx context.Context, w Write) (bool, error) {
	change, err := w.parseChange()
	if err != nil {
		return false, err
	}
	if change.OnlyRemoves() {
		return true, nil
	}
	got, err := t.coordinator.Get(ctx, t.readRequest(&w))
	if err != nil {
		return false, &ReadError{err}
	}
	now := t.now().UnixMilli()
	if !change.Enlarges(got.Object, now) || w.IdempotencyKey != "" && crdt.HasReceipt(got.Object, w.Props.Type, w.changeID(change), now) {
		return true, nil
	}
	return false, w.Conditions.check(t.view(got.Object), got)
}

// passesQuota accepts an addition to a number, and a value that is no larger than the present one. That includes the retry of a write
// that the key still shows.
func (l *linearizable) passesQuota(ctx context.Context, w Write) (bool, error) {
	now, err := l.read(ctx, Read{Target: w.Target})
	if err != nil {
		return false, &ReadError{err}
	}
	if match := w.Conditions.Match; match != nil && !match.contain(now.View) {
		return true, nil // the register refuses the write, so a holder learns that its lock is lost
	}
	return now.Found() && (w.Change != "" || len(w.Value) <= now.Bytes), nil
}
