package coordinator

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/internal/crdt"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/session"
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
	Trace     *Trace // nil: not recorded
}

// typedWrite is what a ChangeRequest has beyond a PutRequest.
type typedWrite struct {
	change    crdt.Change
	inSession bool
	seen      []session.Name
	hears     session.Hears
}

// Change applies a change to one key and returns when W replicas hold the result. It finds a coordinator as Put does. The
// coordinator reads R replicas, and its store applies the change to the merge of that read and its own copy.
//
// If too few replicas are alive for the read, a sloppy request goes on with what it has found. A delete does not, nor does a removal
// in a session that may have seen more. Errors are a *QuorumError, or wrap an error of crdt.Apply (nothing was stored).
func (c *Coordinator) Change(ctx context.Context, req ChangeRequest) (PutResult, error) {
	w := req.Write
	return c.Put(ctx, PutRequest{
		Bucket: req.Bucket, Key: req.Key, Write: vclock.Write{Deleted: w.Change.Deletes(), Expiry: w.Expiry, ID: w.ID},
		W: req.W, DW: req.DW, PW: req.PW, R: req.R, Sloppy: req.Sloppy, ReturnBody: req.ReturnBody, Trace: req.Trace,
		typed: &typedWrite{change: w.Change, inSession: req.InSession, seen: req.Seen, hears: req.Hears},
	})
}

// change coordinates a typed write. If the store has entered a later reap round than the read, it reads again. After staleTries
// the error lets the next primary coordinate: the one in the earliest round accepts every read.
func (s *putShell) change(ctx context.Context) (PutResult, error) {
	if err := s.noRoom(); err != nil {
		return PutResult{}, err
	}
	w := crdt.Write{Change: s.req.typed.change, Expiry: s.req.Write.Expiry, ID: s.req.Write.ID}
	s.accepted = func(o vclock.Object) { s.c.receipts.Remember(w, o) }
	for try := 1; ; try++ {
		got, err := s.readBeforeChange(ctx)
		if err != nil {
			return PutResult{}, err
		}
		if w.Change.Deletes() && !w.ID.Client && got.Acks > 0 && got.Object.IsZero() {
			return PutResult{Coordinator: s.c.deps.Self, Acks: got.Acks, N: got.N}, nil
		}
		s.update = &replica.Update{
			Read: got.Object, Round: got.round, Deletes: w.Change.Deletes(), Replaces: w.Change.Replaces(),
			Apply: func(m vclock.Minter, cur vclock.Record) (vclock.Minted, error) {
				return crdt.Apply(m, cur, w, &s.c.receipts)
			},
		}
		res, err := s.mint(ctx)
		if a, ok := errors.AsType[*attemptError](err); !ok || a.failure.word != wordStale || try == staleTries {
			return res, err
		}
		s.sent = s.sent[:0]
	}
}

// readBeforeChange reads R replicas. The result is zero if the write may go on although nothing could be read.
func (s *putShell) readBeforeChange(ctx context.Context) (GetResult, error) {
	t := s.req.typed
	mustSeeSession := t.inSession && t.change.Removes()
	lenient := s.req.Sloppy && !t.change.Deletes() && !mustSeeSession
	req := GetRequest{
		Bucket: s.key.Bucket, Key: s.key.Key, R: s.req.R, Sloppy: s.req.Sloppy, Trace: s.req.Trace,
		Seen: t.seen, Hears: t.hears, Anyway: lenient, noRepair: true, asker: s.req.asker,
	}
	s.req.Trace.Add("look", s.c.deps.Self, "a change depends on what is there")
	got, err := s.c.get(ctx, req)
	q, failed := errors.AsType[*QuorumError](err)
	if failed && lenient && q.Kind == Unavailable && q.Required > count(Quorum, q.N) {
		req.R = Quorum // a read of more replicas has failed before it heard any
		got, err = s.c.get(ctx, req)
		q, failed = errors.AsType[*QuorumError](err)
	}
	switch {
	case !failed && got.Degraded && mustSeeSession:
		return GetResult{}, &QuorumError{
			Kind: Unavailable, Parameter: "r", Required: max(count(req.R, got.N), got.Acks+1), Acked: got.Acks, N: got.N, Outcome: None,
			Reason: "too few replicas answer to tell whether they hold all that this session has seen",
		}
	case !failed:
		return got, err
	case q.Damaged && t.change.Replaces(), !q.Damaged && q.Kind == Unavailable && lenient:
		return GetResult{}, nil
	}
	q.Outcome = None
	return GetResult{}, q
}
