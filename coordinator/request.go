package coordinator

import (
	"github.com/dunlindb/dunlin/internal/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Words for how many replicas a request asks for. They are resolved for each live ring by itself: while members come and
// go, or a bucket's n is changed, a key has different numbers of replicas in them, and what was a quorum, or all, in one
// must be it in the other.
const (
	Quorum = -1 // more than half of them
	All    = -2 // every one
	AsW    = -3 // of DW: as many as W
	// Local is a majority of the primaries in the asked node's region, or of all if a ring has none there.
	Local = -4
	// Each is a majority of the primaries in every region that has some.
	Each = -5
)

// count is how many of n replicas a number or a word asks for. A number above n is n: a ring has no more to give.
// The caller has chosen the n replicas for Local and Each; see origin.
func count(k, n int) int {
	switch k {
	case Quorum, Local, Each:
		return n/2 + 1
	case All:
		return n
	}
	return min(k, n)
}

// PutRequest is a client's write or delete of one key.
type PutRequest struct {
	Bucket, Key string
	Write       vclock.Write
	// Found is a read of this node that shows an earlier attempt of the write, or nil. This node sends the read's object to W replicas, and mints
	// nothing: a primary's look may miss the attempt, and no node knows the context of that attempt.
	Found *GetResult
	// HasContext: the client sent Write.Context; else a node may have read it for the client. A delete without one deletes what a
	// read of R replicas sees.
	HasContext bool

	W  int // acks to wait for, from distinct nodes: 1..N or a word
	DW int // of those, how many must have fsynced: 0..W or a word
	PW int // of those, how many must be primaries: 0..N or a word
	R  int // replicas to read where the write must look first (a delete without context, a client write id): as GetRequest.R
	// Sloppy lets fallbacks stand in for primaries that are down.
	Sloppy bool
	// ReturnBody asks for the values in the result, not only for what a context needs.
	ReturnBody bool
	Trace      *Trace // nil: not recorded

	typed *typedWrite // set by Change; Write then has only ID, Expiry and Deleted
	asker ring.NodeID // the node that the client asked, if it has forwarded the write
}

// PutResult is a write that W replicas hold.
type PutResult struct {
	// Object is the key as the coordinator holds it after the write. Values are present only with ReturnBody.
	Object vclock.Object
	// Coordinator minted the write.
	Coordinator ring.NodeID
	Acks, N     int // of the primaries that the write counted: with Local, those of one region
	// Late is how many primaries of all regions had not acknowledged the write yet, or were down; session.OnlyHints: all.
	Late int
	// Repeated: the same request (by its client write id) had been applied before; nothing was minted.
	Repeated bool
}

// GetRequest is a client's read of one key.
type GetRequest struct {
	Bucket, Key string
	R           int // replicas to hear from: 1..N or a word
	PR          int // of those, how many must be primaries: 0..N or a word
	Sloppy      bool
	// LastWriteWins is the bucket's policy: a degraded read is answered only if it leaves a value to show.
	LastWriteWins bool
	Trace         *Trace // nil: not recorded
	// Seen are writes that the client has seen. If the answer of R replicas lacks one, the others are asked, too.
	Seen []session.Name
	// Hears is how many replicas are heard at least, if so many are alive.
	Hears session.Hears
	// Anyway: what was heard is returned as degraded even if it may lack what the session has seen. It is not for a client to see.
	Anyway bool

	noRepair  bool        // replicas that are behind are left as they are
	withNotes bool        // the result has the notes of all replicas that are heard
	ofListing bool        // the read judges a listed key, which it may do in a strong bucket, too
	nearOnly  bool        // the read asks only the primaries that Local counts, whatever R and Seen are
	asker     ring.NodeID // as in PutRequest
}

// GetResult is the merge of what at least R replicas hold; its Object is zero when the key was never written. The
// caller judges deletion, expiry and the bucket's policy with Object.Answer.
type GetResult struct {
	Object  vclock.Object
	Acks, N int // N counts the primaries that R was of: with Local, those of one region
	// Degraded: fewer than R replicas were heard, since the others are down and no fallback holds a hint for the key.
	// What was found is shown; it may be stale. Never with strict quorums, and never to say that there is nothing.
	Degraded bool
	// Late is how many primaries are not known to hold just the Object; session.OnlyHints: none is.
	Late      int
	primaries int    // of Acks: those that were not counted by hints
	round     uint64 // the earliest reap round in which a part of the object was read
	torn      bool   // the object may have parts of before and after a reaping of the key
}

// ListRequest asks for keys of a bucket in byte order, over the whole cluster.
type ListRequest struct {
	Bucket, Prefix string
	After          string // only keys after this one; "" from the start
	Limit          int    // at most so many keys
	R              int    // replicas to hear from for each partition: as GetRequest.R
	PR             int    // if more than R, so many of the primaries that R counts; only primaries list keys
	AtLeast        int    // so many of all regions, or all, if R comes to fewer: a session counts replicas, and the bucket's n may change meanwhile
	LastWriteWins  bool   // the bucket's policy, to judge which keys are live
}

// ListPage is a part of a listing.
type ListPage struct {
	Keys []string
	// Next is where the listing goes on (ListRequest.After); "" when it is complete. A page may hold fewer than
	// Limit keys, or none, and yet have a Next.
	Next string
}

// ReplicaOutcome is what one replica did for a request.
type ReplicaOutcome struct {
	Node    ring.NodeID
	Name    string
	Role    string // "primary", or "fallback"
	Outcome string // a word: acked, fsynced, hinted, down, timeout, overloaded, full, corrupt, failed, pending, …
	Detail  string // more, where there is more to say
}
