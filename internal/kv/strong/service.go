package strong

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Copy is what this node holds of a key.
type Copy struct {
	Object vclock.Object
	Digest vclock.Digest        // after a read
	Before vclock.VersionVector // after a merge: the context before it
	Round  uint64               // the partition's reap round
	// Damaged: the copy may lack something that it has voted for.
	Damaged bool
	// Unsynced: a power cut may take the copy back.
	Unsynced bool
	// Filling: the partition began empty here, and is being copied from other nodes.
	Filling bool
}

// Local is this node's replica. It reads the marks of a partition before and after the copy. Its methods are safe for concurrent
// use. Where nothing was stored, errors have peer.CodeFull, CodeOverloaded or CodeCorrupt, or wrap replica.ErrStaleRound.
type Local interface {
	Get(replica.Key) (Copy, error)
	// Recent is Get if the copy is in memory, and does not block. Where known is its digest, the copy comes without its object.
	Recent(k replica.Key, known vclock.Digest) (c Copy, found bool)
	// Merge calls done once, when the merge is committed or refused, perhaps before it returns. done must not block. After left,
	// the merge may be refused. With ErrStaleRound the copy has its Round.
	Merge(k replica.Key, o vclock.Object, how replica.MergeOptions, left time.Duration, done func(Copy, error))
}

// View is who owns what.
type View interface {
	peer.View
	// Begin is Epochs for a try that sends. done is called once, when nothing of the try can be stored any more.
	Begin() (e *ring.Epochs, done func())
}

// Deps is the world that a Service works in.
type Deps struct {
	Self     ring.NodeID
	Local    Local
	Peers    *peer.Detector
	View     View
	Log      *slog.Logger
	Now      func() time.Time      // the wall clock
	Registry prometheus.Registerer // nil: metrics are kept but not published
	// Outdated reports whether a member is known to run a program that cannot reap ballots which follow the clock (rule 15).
	Outdated func() bool
}

// Service answers clients' requests for strong keys, and other nodes' calls. It is safe for concurrent use.
type Service struct {
	deps    Deps
	peers   *peer.Client
	fence   peer.Fence
	turns   turns
	ballots ballots
	full    fullDisks
	metrics metrics
	// Requests of clients that are under way, and all work for clients since the start, that of other nodes included.
	under atomic.Int64
	begun atomic.Uint64

	work sync.WaitGroup
}

// New returns a Service, which must be closed.
func New(d Deps) *Service {
	s := &Service{deps: d, peers: d.Peers.NewClient(nil), ballots: newBallots(), metrics: newMetrics(d.Registry)}
	s.fence = peer.Fence{Self: d.Self, View: d.View, Log: d.Log, Go: s.work.Go}
	return s
}

// Close waits for the background work. Close the transport first.
func (s *Service) Close() { s.work.Wait() }

// Do carries out a request. The caller has checked that the base of its epochs names the bucket as strong.
//
// An absent key is no error. If the register refuses the request, the error is that of its
// register.Verdict, and the result describes the key. Every other error is a *peer.QuorumError.
func (s *Service) Do(ctx context.Context, req Request) (Result, error) {
	s.begun.Add(1)
	s.under.Add(1)
	res, failure := s.do(ctx, &req)
	s.under.Add(-1)
	s.metrics.done(failure)
	if failure != nil {
		failure.Strong, failure.Outcome = true, cmp.Or(failure.Outcome, peer.None)
		req.Trace.Add("result", s.deps.Self, failure.Reason)
		return Result{}, failure
	}
	req.Trace.Add("result", s.deps.Self, "a majority has voted")
	return res, res.Verdict.Err()
}

// Load returns how many requests of clients are under way here, and how many this node has had a part in.
func (s *Service) Load() (under int, begun uint64) { return int(s.under.Load()), s.begun.Load() }

func (s *Service) do(ctx context.Context, req *Request) (Result, *peer.QuorumError) {
	at, failure := s.place(s.deps.View.Epochs(), req)
	if failure != nil {
		return Result{}, failure
	}
	if req.Kind == register.Read {
		if res, ok := s.peek(ctx, at, req, s.own(at)); ok {
			return res, nil
		}
	}
	return s.route(ctx, req)
}
