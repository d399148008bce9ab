package kv

import (
	"bytes"
	"context"
	"fmt"

	"github.com/dunlindb/dunlin/internal/crdt"
	"github.com/dunlindb/dunlin/internal/usage"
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

// passesQuota accepts the retry of a write that was done.
func (p *plain) passesQuota(ctx context.Context, w Write) (bool, error) {
	if w.IdempotencyKey == "" {
		return false, nil
	}
	w.id = w.newID()
	req := p.readRequest(&w)
	req.Request = w.id
	got, err := p.coordinator.Get(ctx, req)
	if err != nil {
		return false, &ReadError{err}
	}
	return p.applied(&w, got)
}

// passesQuota accepts a removal, and the retry of a change that was done.
func (t *typed) passesQuota(ctx context.Context, w Write) (bool, error) {
	change, err := w.parseChange()
	if err != nil {
		return false, err
	}
	if removes := change.OnlyRemoves(); removes || w.IdempotencyKey == "" {
		return removes, nil
	}
	got, err := t.coordinator.Get(ctx, t.readRequest(&w))
	if err != nil {
		return false, &ReadError{err}
	}
	return crdt.HasReceipt(got.Object, w.Props.Type, w.changeID(change), t.now().UnixMilli()), nil
}

// passesQuota accepts a conditional write that does not enlarge its key, such as the renewal of a lock. A read of a register shows no
// earlier attempts, so passesQuota also accepts what looks like a retry and takes no room.
func (l *linearizable) passesQuota(ctx context.Context, w Write) (bool, error) {
	match := w.Conditions.Match
	if match == nil && w.IdempotencyKey == "" {
		return false, nil
	}
	now, err := l.read(ctx, Read{Target: w.Target})
	switch {
	case err != nil:
		return false, &ReadError{err}
	case match != nil: // the register refuses a mismatch, so a holder learns that its lock is lost
		return !match.contain(now.View) || len(w.Value) <= now.Bytes, nil
	case !now.Found():
		return false, nil
	case w.Change != "":
		return w.Since != nil, nil
	}
	return bytes.Equal(w.Value, now.Live[0].Value), nil
}
