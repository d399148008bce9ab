package kv

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// View is a key as a client sees it.
type View struct {
	vclock.Answer
	// Version names the values that are shown. It is empty after a write beside values that the client has not seen.
	Version string
}

// Result is the answer to a read, or to an acknowledged write. After a write, the siblings have values only with ReturnBody.
type Result struct {
	View
	// Token is the context for the client's next write. It is empty if there is none.
	Token   string
	Acks, N int
	// Fence is the version with which the key came into being. It is 0 unless the key is strong and has a value.
	Fence uint64
	// Degraded: a read, or the read before a typed change, heard fewer replicas than it asked for, because the others are down.
	Degraded bool
	// Coordinator conducted the write. It is zero for a read.
	Coordinator ring.NodeID
	// Repeated: an earlier attempt with the same Idempotency-Key had been applied.
	Repeated bool
	// Bytes is the size of the values that the result keeps in memory, also of those that it does not show.
	Bytes int
	// Seen is what the request's session learns, if the request has one.
	Seen session.Answer
}

// WithoutValues returns a result that keeps no value in memory. It still answers conditions, and informs a session.
func (r Result) WithoutValues() Result {
	for _, siblings := range []*[]vclock.Sibling{&r.Live, &r.Deleted, &r.Twins, &r.Seen.Object.Siblings} {
		*siblings = slices.Clone(*siblings)
		for i := range *siblings {
			(*siblings)[i].Value = nil
		}
	}
	// A decoded vector may share its allocation with a sibling.
	r.Context.Vector, r.Seen.Object.Context = slices.Clone(r.Context.Vector), slices.Clone(r.Seen.Object.Context)
	r.Bytes = 0
	return r
}

// bytesOf returns Result.Bytes for a view of the object o. The JSON of a typed value may be larger than its stored form.
func bytesOf(v View, o vclock.Object) int {
	return max(o.Bytes(), vclock.Object{Siblings: v.Live}.Bytes())
}

// versionOf hashes the dots of an answer. A dot never names two values.
func versionOf(a vclock.Answer) string {
	b := make([]byte, 0, 128) // enough for two siblings
	for _, group := range [][]vclock.Sibling{a.Live, a.Deleted} {
		for _, s := range group {
			b = append(b, s.Dot.Actor.Node[:]...)
			b = binary.BigEndian.AppendUint64(b, s.Dot.Actor.Birth.Millis)
			b = binary.BigEndian.AppendUint64(b, s.Dot.Actor.Birth.Rand)
			b = binary.BigEndian.AppendUint64(b, s.Dot.Counter)
		}
		b = append(b, 0)
	}
	sum := sha256.Sum256(b)
	return string(hex.AppendEncode(make([]byte, 0, 24), sum[:12]))
}
