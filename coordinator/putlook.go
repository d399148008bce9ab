package coordinator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/replica"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// lookFirst reads R replicas before a write that depends on what is there: a request with a client's write id must
// make no second write, and a delete without a context deletes what it sees. done: no write is needed.
func (s *putShell) lookFirst(ctx context.Context) (res PutResult, done bool, err error) {
	req := &s.req
	req.Trace.Add("look", s.c.deps.Self, "the write depends on what is there")
	got, begin, err := s.look(ctx)
	if err != nil {
		q, ok := errors.AsType[*QuorumError](err)
		switch {
		case !ok:
			return PutResult{}, false, err
		case q.Damaged:
			return PutResult{}, false, nil // nobody knows what there is
		case q.Kind == Unavailable && req.Sloppy && !req.Write.LastWriteWins && (req.HasContext || !req.Write.Deleted):
			req.Write = req.Write.After(vclock.Object{}, begin.UnixMilli()) // by its dot it is the same write, wherever it is stored
			return PutResult{}, false, nil
		}
		q.Outcome = None
		return PutResult{}, false, err
	}
	since := begin.Add(-vclock.RetryWindow).UnixMilli()
	known, err := req.Write.AppliedTo(got.Object, since)
	if err != nil {
		return PutResult{}, false, err
	}
	if r := count(req.R, got.N); !known && got.primaries < r && req.Write.ID.Client && req.Write.LastWriteWins {
		// Others may have the request, and what came after it. Minted again, it would win. Hints tell only of what came lately.
		return PutResult{}, false, &QuorumError{
			Kind: Unavailable, Parameter: "r", Required: r, Acked: got.primaries, N: got.N, Outcome: None,
			Reason: "too few replicas can tell whether this request was applied before",
		}
	}
	if !req.HasContext && req.Write.Deleted && !known {
		req.Write.Context, req.HasContext = got.Object.Answer(begin.UnixMilli(), false).Context, true
		// Under lww the tombstone is written in any case: it must win over a copy that nobody has heard.
		known = !req.Write.ID.Client && !req.Write.LastWriteWins && allDeleted(got.Object)
		if got.Object.IsZero() && !req.Write.ID.Client && !req.Write.LastWriteWins {
			return PutResult{Coordinator: s.c.deps.Self, Acks: got.Acks, N: got.N}, true, nil
		}
	}
	if !known {
		req.Write = req.Write.After(got.Object, begin.UnixMilli())
		return PutResult{}, false, s.catchUpWith(ctx, got, since)
	}
	res, err = s.repeat(ctx, got)
	return res, true, err
}

// repeat is for a write that a read has found: it is there already, but perhaps on fewer replicas than this request asks for.
func (s *putShell) repeat(ctx context.Context, got GetResult) (PutResult, error) {
	s.object, s.reapRound, s.hinted = got.Object, got.round, s.hintTarget() != (ring.NodeID{})
	res, err := s.await(ctx)
	res.Repeated = err == nil
	return res, err
}

// confirm does a write with PutRequest.Found. Any node can, since nothing is minted.
// It may have no copy to send in place of what a later reap round refuses, so it reads again then.
func (c *Coordinator) confirm(ctx context.Context, req PutRequest) (PutResult, error) {
	for try := 1; ; try++ {
		res, err := c.confirmOnce(ctx, req)
		q, ok := errors.AsType[*QuorumError](err)
		if !ok || try == staleTries || !slices.ContainsFunc(q.Replicas, func(r ReplicaOutcome) bool { return r.Outcome == wordStale }) {
			return res, err
		}
		w := &req.Write
		got, readErr := c.get(ctx, GetRequest{Bucket: req.Bucket, Key: req.Key, R: req.R, Sloppy: req.Sloppy, LastWriteWins: w.LastWriteWins})
		if known, _ := w.AppliedTo(got.Object, c.now().Add(-vclock.RetryWindow).UnixMilli()); readErr != nil || !known {
			return res, err
		}
		req.Found = &got
	}
}

func (c *Coordinator) confirmOnce(ctx context.Context, req PutRequest) (PutResult, error) {
	op, err := c.begin()
	if err != nil {
		return PutResult{}, err
	}
	s := &putShell{c: c, key: replica.Key{Bucket: req.Bucket, Key: req.Key}, req: req, op: op}
	defer func() { s.op.release() }() // its last round's
	s.beginRound()
	return s.repeat(ctx, *req.Found)
}

// look reads R replicas, and tells since when.
//
// Another attempt of the same request may be acknowledged while the replicas are asked, and somebody may write after that. Then the read may
// show that later write alone, and this attempt would replace it. So a write that replaces all that it finds asks once more for its request
// if it found what this node lacked before. Whatever the first read shows was there when the second one began, and so was the request.
func (s *putShell) look(ctx context.Context) (got GetResult, begin time.Time, err error) {
	w := &s.req.Write
	replacesAll := w.ID.Client && (w.LastWriteWins || w.Deleted && !s.req.HasContext)
	var before replica.Copy
	if replacesAll {
		before, _ = s.c.ownCopy(s.key, s.hintTarget() != (ring.NodeID{})) // after an error, it lacks all
	}
	req := GetRequest{
		Bucket: s.key.Bucket, Key: s.key.Key, R: s.req.R, Sloppy: s.req.Sloppy, Trace: s.req.Trace, LastWriteWins: w.LastWriteWins,
		withNotes: w.ID.Client, asker: s.req.asker,
	}
	begin = s.c.now()
	got, err = s.c.get(ctx, req)
	shows := func(o vclock.Object) bool {
		known, err := w.AppliedTo(o, begin.Add(-vclock.RetryWindow).UnixMilli())
		return known || err != nil
	}
	if err != nil || !replacesAll || before.Object.Context.Descends(got.Object.Context) || shows(got.Object) {
		return got, begin, err
	}
	again, err := s.c.get(ctx, req)
	if err != nil || shows(again.Object) {
		return again, begin, err
	}
	got.primaries = min(got.primaries, again.primaries)
	return got, begin, nil
}

// catchUpWith merges what a read found into the copy that the write will be minted into, if that copy alone shows the client's
// request to be applied: the copy then holds a value that the other replicas saw replaced, and have forgotten since.
func (s *putShell) catchUpWith(ctx context.Context, got GetResult, since int64) error {
	if got.Object.IsZero() {
		return nil // there is nothing to merge
	}
	target := s.hintTarget()
	own, err := s.c.ownCopy(s.key, target != (ring.NodeID{}))
	if err != nil {
		return nil // the mint will meet the error, too
	}
	if known, err := s.req.Write.AppliedTo(own.Object, since); !known && err == nil {
		return nil
	}
	if target == (ring.NodeID{}) {
		_, err = s.c.deps.Local.Merge(ctx, s.key, got.Object, replica.MergeOptions{Round: got.round})
	} else {
		_, err = s.c.deps.Hints.Put(ctx, target, s.key, got.Object, got.round)
	}
	if err != nil {
		return s.refusal(ctx, err)
	}
	return nil
}
