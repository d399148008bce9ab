package coordinator

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/vclock"
)

// ChangeRequest is a client's write to a counter, a set or a document.
type ChangeRequest struct {
	Bucket, Key string
	Write       crdt.Write

	W, DW, PW  int // as in PutRequest
	R          int // replicas to read before the write, as GetRequest.R
	Sloppy     bool
	ReturnBody bool
	// InSession: the client has a session. Seen and Hears are then as in GetRequest.
	InSession bool
	Seen      []session.Name
	Hears     session.Hears
	Trace     *peer.Trace // nil: not recorded
}

// typedWrite is what a ChangeRequest has beyond a PutRequest.
type typedWrite struct {
	change     crdt.Change
	keepExpiry bool
	inSession  bool
	seen       []session.Name
	hears      session.Hears
}

// Change applies a change to one key and returns when W replicas hold the result. It finds a coordinator as Put does. The
// coordinator reads R replicas, and its store applies the change to the merge of that read and its own copy.
//
// If too few replicas are alive for the read, a sloppy request goes on with what it has found, and its result is Degraded. A change
// that removes something or keeps the expiry is refused unless a primary has answered. A removal is also refused in a session that
// may have seen more, and if it does not find what it names where a GET would fail.
// Errors are a *peer.QuorumError, or wrap an error of crdt.Apply (nothing was stored).
func (c *Coordinator) Change(ctx context.Context, req ChangeRequest) (PutResult, error) {
	w := req.Write
	return c.Put(ctx, PutRequest{
		Bucket: req.Bucket, Key: req.Key, Write: vclock.Write{Deleted: w.Change.Deletes(), Expiry: w.Expiry, ID: w.ID, Oversize: w.Oversize},
		W: req.W, DW: req.DW, PW: req.PW, R: req.R, Sloppy: req.Sloppy, ReturnBody: req.ReturnBody, Trace: req.Trace,
		typed: &typedWrite{change: w.Change, keepExpiry: w.KeepExpiry, inSession: req.InSession, seen: req.Seen, hears: req.Hears},
	})
}

// change coordinates a typed write. If the store has entered a later reap round than the read, it reads again. After staleTries
// the error lets the next primary coordinate: the one in the earliest round accepts every read.
func (s *putShell) change(ctx context.Context) (PutResult, error) {
	if err := s.noRoom(); err != nil {
		return PutResult{}, err
	}
	w := crdt.Write{Change: s.req.typed.change, Expiry: s.req.Write.Expiry, ID: s.req.Write.ID, Oversize: s.req.Write.Oversize}
	w.KeepExpiry, w.Settle = s.req.typed.keepExpiry, s.c.deps.MaySettle != nil && s.c.deps.MaySettle()
	s.accepted = func(o vclock.Object) { s.c.receipts.Remember(w, o) }
	for try := 1; ; try++ {
		got, err := s.readBeforeChange(ctx)
		if err != nil {
			return PutResult{}, err
		}
		if w.Change.Deletes() && !w.ID.Client && got.Acks > 0 && got.Object.IsZero() {
			return PutResult{Coordinator: s.c.deps.Self, Acks: got.Acks, N: got.N}, nil
		}
		if err := s.checkQuorumAlive(); err != nil {
			return PutResult{}, err
		}
		s.update = &replica.Update{
			Read: got.Object, Round: got.round, Deletes: w.Change.Deletes(), Replaces: w.Change.Replaces(),
			Apply: func(m vclock.Minter, cur vclock.Record) (vclock.Minted, error) {
				return crdt.Apply(m, cur, w, &s.c.receipts)
			},
		}
		s.degraded = got.Degraded
		res, err := s.mint(ctx)
		if a, ok := errors.AsType[*attemptError](err); !ok || a.failure.word != peer.WordStale || try == staleTries {
			return res, err
		}
		s.sent = s.sent[:0]
	}
}

// readBeforeChange reads R replicas. The result is Degraded if the change may go on although the read fell short.
//
// A removal drops only what this read has found. Hints hold only the changes that came while their targets were down, so
// a removal needs the copy of at least one primary, however many hints answer. So does keepttl.
func (s *putShell) readBeforeChange(ctx context.Context) (GetResult, error) {
	t := s.req.typed
	removes := t.change.Removes()
	needsPrimary := removes || t.keepExpiry
	lenient := s.req.Sloppy && !removes
	req := GetRequest{
		Bucket: s.key.Bucket, Key: s.key.Key, R: s.req.R, Sloppy: s.req.Sloppy, Trace: s.req.Trace,
		Seen: t.seen, Hears: t.hears, AllowSessionGaps: lenient, noRepair: true, asker: s.req.asker,
	}
	s.req.Trace.Add("look", s.c.deps.Self, "a change depends on what is there")
	got, err := s.c.get(ctx, req)
	q, failed := errors.AsType[*peer.QuorumError](err)
	if failed && lenient && q.Cause == peer.CauseUnavailable && q.Required > quorum.Count(quorum.Majority, q.N) {
		req.R = quorum.Majority // a read of more replicas has failed before it heard any
		got, err = s.c.get(ctx, req)
		got.Degraded = true
		q, failed = errors.AsType[*peer.QuorumError](err)
	}
	switch {
	case !failed && err != nil:
		return GetResult{}, err
	case !failed && needsPrimary && got.primaries == 0:
		return GetResult{}, noPrimary(got.N)
	case !failed && removes && t.inSession && got.Degraded:
		return GetResult{}, &peer.QuorumError{
			Cause: peer.CauseUnavailable, Parameter: "r", Required: max(quorum.Count(req.R, got.N), got.Acks+1),
			Acked: got.Acks, N: got.N, Outcome: peer.None,
			Reason: "too few replicas answer to tell whether they hold all that this session has seen",
		}
	case !failed:
		got.Degraded = got.Degraded || got.primaries == 0
		return got, nil
	case q.Damaged && t.change.Replaces():
		return GetResult{}, nil
	case !q.Damaged && q.Cause == peer.CauseUnavailable && lenient:
		if needsPrimary && !s.hintTarget().IsZero() { // a primary applies the change to its own copy
			return GetResult{}, noPrimary(q.N)
		}
		return GetResult{Degraded: true}, nil
	case !q.Damaged && q.Cause == peer.CauseUnavailable && q.Required <= quorum.Count(quorum.Majority, q.N):
		if got, ok := s.readOnePrimary(ctx, req); ok {
			return got, nil
		}
	}
	q.Outcome = peer.None
	return GetResult{}, q
}

// readOnePrimary repeats the failed read of a removal or a PUT with R=1, and reports whether the change may go on with the result.
// A removal of something that the primary lacks may not: absent replicas may hold it, and the receipt would stop a retry.
func (s *putShell) readOnePrimary(ctx context.Context, req GetRequest) (GetResult, bool) {
	t := s.req.typed
	if !req.Sloppy || t.inSession || t.change.Deletes() {
		return GetResult{}, false
	}
	req.R = 1
	got, err := s.c.get(ctx, req)
	got.Degraded = true
	w := crdt.Write{Change: t.change, KeepExpiry: t.keepExpiry, ID: s.req.Write.ID}
	return got, err == nil && got.primaries > 0 && !w.Misses(got.Object, s.c.now().UnixMilli())
}

// noPrimary refuses a change that depends on what the key holds.
func noPrimary(n int) error {
	return &peer.QuorumError{
		Cause: peer.CauseUnavailable, Parameter: "pr", Required: 1, N: n, Outcome: peer.None,
		Reason: "no primary of the key answers, so this node cannot know what the change must remove or keep",
	}
}
