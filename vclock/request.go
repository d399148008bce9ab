package vclock

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/dunlindb/dunlin/internal/wire"
)

// maxRequests is the default of Limits.Requests.
const maxRequests = 64

// requestNode stands in the place of a node in the actors that are made from requests. To Pruned they are births of one node,
// so it takes all that no sibling needs, but the last.
var requestNode = [16]byte{'r', 'e', 'q', 'u', 'e', 's', 't'}

// dot returns the dot to mint with, and what the record notes of its own actor then.
//
// Where the write may have a dot of its own, and that is free, it is the same on every node that mints the request. So
// whoever replaces one copy has replaced them all, also one that comes back from a node that was cut off.
func (m Minter) dot(cur Record, w Write) (Dot, Own) {
	if w.mayOwnDot() && cur.Context.Merge(w.Context.Vector).requests() < m.Limits.Requests {
		if d := w.requestDot(cmp.Or(w.Begin, m.Now)); !cur.Context.Covers(d) && !w.Context.Vector.Covers(d) {
			return d, cur.Own
		}
	}
	own := m.continueOrBear(cur, w.Context.Vector)
	return Dot{own.Actor, own.Counter}, own
}

// After returns the write as its coordinator is to mint it, which read o from the Unix milliseconds begin on and did not find
// the request there. The write is stamped above all that the read found, and else as of its begin: if the same request was applied
// elsewhere since, and its value replaced, this late copy does not win over what came then.
func (w Write) After(o Object, begin int64) Write {
	// A dot that somebody has seen already would let the write vanish there: it came before, and is forgotten. Two coordinators that look
	// for the same request shall decide alike.
	w.Begin, w.OwnDot = begin, o.Context.requests() < maxRequests && !w.DotTaken(o.Context, begin) && !w.retriesOverRetry(o, begin)
	w.Stamp = max(StampAt(begin)-1, o.latest(begin+maxAhead.Milliseconds())+1)
	// What the look did not top must be replaced, whatever the clock says at the minting. So the write names it.
	if w.LastWriteWins && slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.Stamp > w.Stamp }) {
		found := o.context(begin - RetryWindow.Milliseconds())
		ids := slices.Concat(w.Context.IDs, found.IDs)
		slices.SortFunc(ids, WriteID.Compare)
		w.Context = Context{Vector: w.Context.Vector.Merge(found.Vector), Stamp: max(w.Context.Stamp, w.Stamp-1), IDs: slices.Compact(ids)}
	}
	return w
}

// retriesOverRetry reports whether the write is a retry, and replaces a sibling of o that was retried lately. Its attempts may have
// read different stamps of that sibling. If the attempts shared a dot, the notes of the two requests could remove both.
func (w Write) retriesOverRetry(o Object, now int64) bool {
	return w.Retry && w.ContextRead && slices.ContainsFunc(o.Siblings, func(s Sibling) bool {
		return w.Context.Vector.Covers(s.Dot) && pinned(o.Retired, s.ID) && s.Stamp.Millis() >= now-RetryWindow.Milliseconds()
	})
}

// DotTaken reports whether whoever has seen v has seen a write by the dot that the request gets at now (Unix milliseconds).
func (w Write) DotTaken(v VersionVector, now int64) bool { return v.Covers(w.requestDot(now)) }

// mintedSinceLook reports whether v has the request's dot, which the coordinator's look did not find. Then another attempt has minted the
// write, though the key may have forgotten the request already.
func (w Write) mintedSinceLook(v VersionVector) bool {
	return w.Begin != 0 && w.mayOwnDot() && w.DotTaken(v, w.Begin)
}

func (w Write) mayOwnDot() bool { return w.OwnDot && w.ID.Client && !w.LastWriteWins }

// requestDot makes a dot from a client's request. Its context is part of it, also one that a node has read for it: if somebody has
// written meanwhile, the same request again replaces more than it did before. Were both one write, it could replace what has replaced
// it, and two requests that are repeated crosswise would both be gone.
//
// The counter is the day. A request that comes again when it is forgotten is a new write: a replica that still has the
// tombstone of the old one, or a client that has seen that, must not cover it. The days of each request begin at a time of
// their own, so that midnight is no worse than other times. It is the day on which the coordinator looked for the request: were it that
// of the minting, a slow first attempt could be of a later day than the repeated one, which would not cover it.
//
// If the value expires, the counter is the half hour. Copies with one dot then expire at about the same time: who drops one that has
// expired drops them all.
func (w Write) requestDot(now int64) Dot {
	unit := uint64(24 * 60 * 60 * 1000)
	if w.Expiry != 0 {
		unit = 30 * 60 * 1000
	}
	e := wire.NewEncoder()
	defer e.Free()
	e.Raw(w.ID.Key[:])
	e.Raw(w.ID.Body[:])
	encodeVector(e, w.Context.Vector)
	if w.Expiry != 0 {
		e.Uint(unit) // a retry without it counts otherwise
	}
	sum := sha256.Sum256(e.Bytes())
	begin := binary.BigEndian.Uint64(sum[16:]) % unit
	return Dot{Counter: (uint64(max(now, 0))+begin)/unit + 1, Actor: Actor{Node: requestNode, Birth: Birth{
		Millis: binary.BigEndian.Uint64(sum[:]) >> 24, // before 2005, so that nobody takes it for a young one
		Rand:   binary.BigEndian.Uint64(sum[8:]),
	}}}
}

// Without returns the vector without d and the later dots of its actor. Of an actor that is made from a request, nothing is left: its
// counter is a day, and counts no earlier writes.
func (v VersionVector) Without(d Dot) VersionVector {
	i, found := slices.BinarySearchFunc(v, d.Actor, byActor)
	switch {
	case !found || v[i].Counter < d.Counter:
		return v
	case d.Counter == 1 || d.Actor.Node == requestNode:
		return slices.Concat(v[:i], v[i+1:])
	}
	v = slices.Clone(v)
	v[i].Counter = d.Counter - 1
	return v
}

// requests counts the entries that are made from requests.
func (v VersionVector) requests() (n int) {
	for i := range v {
		if v[i].Actor.Node == requestNode {
			n++
		}
	}
	return n
}
