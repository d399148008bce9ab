package coordinator

import (
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// A write that replaces what is there, or has a condition, begins with a read by the caller of Put. This file decides when that first read
// also serves as the look for earlier attempts. ATTEMPTS.md has the reasons.

// look describes a coordinator's read before a write, if that read has begun with this node's copy.
type look struct {
	request vclock.WriteID
	begin   time.Time
	epochs  *ring.Epochs
	own     vclock.Object // this node's copy, from before any other replica was asked
}

// isLook reports whether this node has read as the coordinator of a write. r may be nil.
func (r *GetResult) isLook() bool { return r != nil && r.look != nil }

// lookIfCoordinating makes req the look of the write that it precedes, if this node will coordinate that write. nearest are the key's
// primaries by their distance.
//
// A node that will forward the write must not name the request. The replicas would take the coordinator's look for a second attempt.
func (c *Coordinator) lookIfCoordinating(req *GetRequest, e *ring.Epochs, nearest []ring.NodeID) {
	if req.Precedes.Client && len(nearest) > 0 && nearest[0] == c.deps.Self && !e.Changing() {
		req.Request, req.withNotes, req.looks = req.Precedes, true, true
	}
}

// knownDigest returns the digest with which other replicas compare their copies, given this node's copy.
func knownDigest(own *answer, withNotes bool) vclock.Digest {
	if withNotes && own.object.MayLackNotes() {
		return replica.WithNotes(own.digest, own.object.Retired)
	}
	return own.digest
}

// firstReadServes reports whether the caller's read serves as the write's look.
//
// The read must show no write that this node lacked. Such a write may have followed another attempt of the request, which was
// acknowledged after the read had heard its replicas. This attempt would then replace the later write.
func (s *putShell) firstReadServes() bool {
	read := s.req.Read
	if !read.isLook() || read.look.request != s.req.Write.ID || read.look.epochs != s.op.epochs {
		return false
	}
	heardEnough := !read.Degraded && read.primaries >= quorum.Count(s.req.R, read.N)
	return heardEnough && read.look.own.Context.Descends(read.Object.Context)
}
