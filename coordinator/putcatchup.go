package coordinator

import (
	"context"

	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/session"
)

// catchUpWithContext fetches the writes that the client has seen and this node has missed, if the client's context is short.
//
// Such a context names only the latest requests. The write would give this node's copy the digest of the others, but not their
// older notes, and nothing would bring these later. A retry through this node could then be a second write.
//
// The write goes on after any failure here: it needs no other replica unless its client has asked for one.
func (s *putShell) catchUpWithContext(ctx context.Context) {
	seen := s.req.Write.Context
	if !seen.MayBeShort() {
		return
	}
	own, err := s.c.ownCopy(s.key, false)
	if err != nil {
		return
	}
	req := GetRequest{Bucket: s.key.Bucket, Key: s.key.Key, R: 1, Anyway: true, Trace: s.req.Trace}
	for _, d := range seen.Vector {
		if !own.Object.Context.Covers(d) {
			req.Seen = append(req.Seen, session.NameOfDot(d))
		}
	}
	if len(req.Seen) == 0 {
		return
	}
	s.req.Trace.Add("look", s.c.deps.Self, "the client has seen more than this node")
	ctx, cancel := context.WithTimeout(ctx, patienceOf(ctx)/2)
	defer cancel()
	if got, err := s.c.get(ctx, req); err == nil && !own.Object.Covers(got.Object) {
		_, _ = s.c.deps.Local.Merge(ctx, s.key, got.Object, replica.MergeOptions{Round: got.round}) // the mint meets a lasting error, too
	}
}
