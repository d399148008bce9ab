package kv

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv/strong"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/vclock"
)

// Registers carries out the requests of strong buckets; *strong.Service satisfies it.
type Registers interface {
	Do(ctx context.Context, req strong.Request) (strong.Result, error)
}

// StrongOptions are the options of a write that only strong buckets use.
type StrongOptions struct {
	Min, Max *int64  // bounds of the result of an addition; nil: none
	Since    *uint64 // the write is a retry, and this is a version from before its first attempt, or 0; nil: a first attempt
}

// linearizable is the kind of a strong bucket: each key is a register, which checks the conditions of a write as it applies it. It
// ignores quorums and sessions, since every request hears a majority.
type linearizable struct {
	registers   Registers
	coordinator Coordinator
	skew        func() time.Duration // see Options; may be nil
}

// keys lists by a majority, so it shows every acknowledged write. A value expires by the clocks of a majority, so keys reads those
// that this node's clock alone might misjudge.
func (l *linearizable) keys(ctx context.Context, req coordinator.ListRequest) (coordinator.ListPage, error) {
	req.R, req.AtLeast = quorum.Majority, 0
	if l.skew != nil {
		req.Doubt = l.skew()
	}
	page, err := l.coordinator.List(ctx, req)
	expired := make(map[string]bool, len(page.Doubtful))
	for keys := range slices.Chunk(page.Doubtful, listWorkers) {
		results, errs := make([]strong.Result, len(keys)), make([]error, len(keys))
		ForEachKey(keys, func(i int, key string) {
			results[i], errs[i] = l.registers.Do(ctx, strong.Request{Bucket: req.Bucket, Key: key})
		})
		if failed := cmp.Or(errs...); failed != nil {
			return pageBefore(page, keys[0], expired, failed)
		}
		for i, key := range keys {
			expired[key] = !results[i].Found
		}
	}
	page.Keys = slices.DeleteFunc(page.Keys, func(key string) bool { return expired[key] })
	return page, err
}

// pageBefore ends a page before a key that could not be read. It returns the read's error if no key precedes that one.
func pageBefore(page coordinator.ListPage, key string, expired map[string]bool, failed error) (coordinator.ListPage, error) {
	judged := page.Keys[:slices.Index(page.Keys, key)]
	if len(judged) == 0 {
		return coordinator.ListPage{}, failed
	}
	next := judged[len(judged)-1]
	return coordinator.ListPage{Keys: slices.DeleteFunc(judged, func(key string) bool { return expired[key] }), Next: next}, nil
}

func (l *linearizable) read(ctx context.Context, r Read) (Result, error) {
	res, err := l.registers.Do(ctx, strong.Request{Bucket: r.Bucket, Key: r.Key, Trace: r.Trace})
	if err != nil {
		return Result{}, err
	}
	return resultOf(res), nil
}

func (l *linearizable) write(ctx context.Context, w Write) (Result, error) {
	op, err := w.operation()
	if err != nil {
		return Result{}, err
	}
	res, err := l.registers.Do(ctx, strong.Request{Bucket: w.Bucket, Key: w.Key, Op: op, Trace: w.Trace})
	switch {
	case res.Verdict.Err() != nil:
		return Result{}, &RefusedError{Err: err, Acks: res.Acks, N: res.N}
	case err != nil:
		return Result{}, err
	case op.Kind == register.Add:
		res.Value, res.ContentType = strconv.AppendInt(nil, res.Number, 10), "application/json"
	default:
		res.Value, res.ContentType = w.Value, w.ContentType
	}
	return resultOf(res), nil
}

// operation returns what the write asks of a register.
func (w *Write) operation() (op register.Op, err error) {
	switch {
	case w.HasContext:
		return op, ErrStrongContext
	case !w.Conditions.UnmodifiedSince.IsZero():
		return op, ErrStrongDate
	case w.Delete:
		op.Kind = register.Delete
	case w.Change == "":
		op = register.Op{Kind: register.Put, Value: w.Value, ContentType: w.ContentType}
	case w.Change == crdt.Counter:
		op = register.Op{Kind: register.Add, Min: w.Min, Max: w.Max}
		if op.Delta, err = crdt.ParseCount(string(w.Value)); err != nil {
			return op, err
		}
	default:
		return op, ErrStrongChange
	}
	if op.Stores() {
		op.KeepExpiry = w.KeepTTL
		if op.Expiry = w.Expiry; op.Expiry == 0 {
			op.TTL = w.TTL
		}
	}
	if op.Match, err = w.Conditions.Match.numbers(); err != nil {
		return op, err
	}
	if op.NoneMatch, err = w.Conditions.NoneMatch.numbers(); err != nil {
		return op, err
	}
	if w.Since != nil {
		op.Retry, op.Since = true, *w.Since
	}
	op.Identify(w.IdempotencyKey)
	return op, nil
}

// numbers returns the set as a register takes it. It leaves out texts that no version of a register has. s may be nil.
func (s *Versions) numbers() (*register.Versions, error) {
	if s == nil {
		return nil, nil
	}
	if len(s.List) > register.MaxVersions {
		return nil, ErrManyVersions
	}
	out := &register.Versions{Any: s.Any}
	for _, text := range s.List {
		if n, err := strconv.ParseUint(text, 10, 64); err == nil && text[0] != '0' {
			out.List = append(out.List, n)
		}
	}
	return out, nil
}

func resultOf(res strong.Result) Result {
	out := Result{Acks: res.Acks, N: res.N, Coordinator: res.Coordinator, Repeated: res.Repeated, Bytes: len(res.Value)}
	if res.Found {
		out.Version, out.Fence = strconv.FormatUint(res.Version, 10), res.Fence
		out.Live = []vclock.Sibling{{Value: res.Value, ContentType: res.ContentType, Expiry: res.Expiry, Stamp: vclock.StampAt(res.Modified)}}
	}
	return out
}
