// Package kv holds the rules of reads and writes above the quorum: conditions, retries, sessions, and what a client is shown.
//
// The rules depend on the kind of the bucket. Service.kindOf chooses the kind once for each request; single requests and the lines
// of a batch take the same path. The package must not know HTTP, how a quorum is reached, or where values are stored. Its callers
// check the parameters of a request, and turn the errors of errors.go into answers.
//
// Invariant: the context in a result covers no value that the client has neither read nor written.
//
// Goroutines: the readers of a listing with values. List waits for them.
package kv

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/buckets"
	"github.com/dunlindb/dunlin/internal/crdt"
	"github.com/dunlindb/dunlin/internal/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Coordinator reads and writes over a quorum. Each call ends when its context does.
type Coordinator interface {
	Put(ctx context.Context, req coordinator.PutRequest) (coordinator.PutResult, error)
	Change(ctx context.Context, req coordinator.ChangeRequest) (coordinator.PutResult, error)
	Get(ctx context.Context, req coordinator.GetRequest) (coordinator.GetResult, error)
	List(ctx context.Context, req coordinator.ListRequest) (coordinator.ListPage, error)
}

// kind is the rules of one kind of bucket.
type kind interface {
	read(ctx context.Context, r Read) (Result, error)
	write(ctx context.Context, w Write) (Result, error)
	// keys lists the keys that have a value.
	keys(ctx context.Context, req coordinator.ListRequest) (coordinator.ListPage, error)
}

// Service reads, writes and lists keys. It is safe for concurrent use.
type Service struct {
	siblings, lastWriter, typed, strong kind
}

// Options are what a Service needs of its node. The zero value suits a single node.
type Options struct {
	// Now is the clock by which values expire; nil is time.Now.
	Now func() time.Time
	// OlderNodes reports whether some member may be unable to read a packed context; nil: none is.
	OlderNodes func() bool
	// Registers serves strong buckets. It is required if a Target may be strong.
	Registers Registers
}

// New returns a Service that uses c.
func New(c Coordinator, o Options) *Service {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.OlderNodes == nil {
		o.OlderNodes = func() bool { return false }
	}
	return &Service{
		siblings:   &plain{coordinator: c, now: o.Now, olderNodes: o.OlderNodes},
		lastWriter: &lastWriter{plain{coordinator: c, now: o.Now, olderNodes: o.OlderNodes, lastWriteWins: true}},
		typed:      &typed{plain{coordinator: c, now: o.Now}},
		strong:     &linearizable{o.Registers, c},
	}
}

// kindOf is the one place that chooses by the kind of a bucket.
func (s *Service) kindOf(t Target) kind {
	switch {
	case t.Strong:
		return s.strong
	case t.Props.Type != "":
		return s.typed
	case t.Props.LastWriteWins:
		return s.lastWriter
	default:
		return s.siblings
	}
}

// Read reads one key. A key without a value is no error. Errors are those of the coordinator, or a *strong.Error.
func (s *Service) Read(ctx context.Context, r Read) (Result, error) {
	return s.kindOf(r.Target).read(ctx, r)
}

// Write writes or deletes one key. Errors are those of errors.go, of package crdt and of the coordinator, or a *strong.Error.
func (s *Service) Write(ctx context.Context, w Write) (Result, error) {
	return s.kindOf(w.Target).write(ctx, w)
}

// Target is a key with one snapshot of the settings that apply to it. A request uses this snapshot to its end.
type Target struct {
	Bucket, Key string
	Props       buckets.Properties
	Strong      bool       // every live layout names the bucket as strong
	Ring        *ring.Ring // the one that reads use
}

// Scope returns the key as contexts and sessions name it.
func (t Target) Scope() vclock.Scope {
	return vclock.Scope{Cluster: t.Ring.Layout().ClusterID, Bucket: t.Bucket, Key: t.Key}
}

// Quorum is a number of replicas that a request asks for.
type Quorum struct {
	Count int // in the ring that reads use now
	Word  int // the number, or a word such as coordinator.Quorum, which the coordinator resolves for each live ring
}

// ReadOptions say how to read.
type ReadOptions struct {
	R       Quorum
	PR      int
	Sloppy  bool
	Session *session.Session   // nil: none
	Trace   *coordinator.Trace // nil: not recorded
}

// Read is a read of one key.
type Read struct {
	Target
	ReadOptions
}

// WriteOptions say how to write.
type WriteOptions struct {
	W          Quorum
	R          Quorum // of the read before the write, if the write needs one
	DW         int    // a number, or coordinator.AsW
	PW         int
	Sloppy     bool
	ReturnBody bool               // the result shows the values
	Replace    bool               // the write replaces what a read of R replicas sees
	TTL        time.Duration      // 0: the value never expires
	Session    *session.Session   // nil: none
	Trace      *coordinator.Trace // nil: not recorded
}

// Write is a write, change or delete of one key.
type Write struct {
	Target
	WriteOptions
	StrongOptions
	// Change is the type that Value is a change of: an amount, {"add":…,"remove":…} or a merge patch. "": Value is a whole value.
	Change         crdt.Type
	Value          []byte
	ContentType    string
	Expiry         int64 // Unix milliseconds; 0: TTL applies
	Delete         bool
	Context        vclock.Context
	HasContext     bool   // the client sent Context
	IdempotencyKey string // "": none
	Conditions     Conditions

	id vclock.WriteID
}

// expiry returns when the value expires, in Unix milliseconds, or 0 for never.
func (w *Write) expiry(now func() time.Time) int64 {
	if w.TTL > 0 && w.Expiry == 0 && !w.Delete {
		return now().Add(w.TTL).UnixMilli()
	}
	return w.Expiry
}
