package checker

import (
	"slices"
	"time"
)

// Attempt is one sending of a typed write that may have stored it.
type Attempt struct {
	Start    time.Duration `json:"start"`
	End      time.Duration `json:"end"`
	Acked    bool          `json:"acked,omitempty"`
	Repeated bool          `json:"repeated,omitempty"` // the node found an earlier attempt, and applied nothing
	// Open: a node may apply the attempt after End. The client got no answer, or its node got none from a primary.
	Open bool `json:"open,omitempty"`
}

// mustFind reports whether a blind write must remove all that an acknowledged put has left, unless disks were lost.
func (k *keyHistory) mustFind(del, p *Operation) bool {
	switch {
	case p.End >= del.Start:
		return false
	case !del.Typed:
		return del.meets(p) && (del.Kind == Delete || !del.Degraded) // only a put goes on after a partial read
	case del.Overwrite && del.Only != "" && del.Degraded: // the patch of a field goes on without a read, and says so
		return false
	}
	// A node acknowledges a removal only after it has read a primary.
	reads := del.meets(p) || del.Session > 0 && del.Session == p.Session || p.Everywhere
	return reads && (p.Increment || p.lastAttemptAcked(k.skew))
}

// lastAttemptAcked reports whether each attempt that a node may have applied was acknowledged, or has a lower timestamp than one that
// was. A removal from a set or a document covers only those.
func (o *Operation) lastAttemptAcked(skew time.Duration) bool {
	if len(o.Tries) == 0 {
		return o.Attempts <= 1 && !o.Hedged
	}
	if slices.ContainsFunc(o.Tries, func(a Attempt) bool { return a.Open }) {
		return false
	}
	applied := slices.DeleteFunc(slices.Clone(o.Tries), func(a Attempt) bool { return a.Repeated })
	if len(applied) == 1 {
		return true // a repetition has found this attempt, and has sent it to W replicas
	}
	return !slices.ContainsFunc(applied, func(a Attempt) bool {
		later := func(b Attempt) bool { return b.Acked && a.End+skew+time.Millisecond < b.Start }
		return !a.Acked && !slices.ContainsFunc(applied, later)
	})
}

// mayComeLater reports whether a node may apply a write after its client has finished with it.
func (o *Operation) mayComeLater() bool {
	return o.Outcome != Acked || slices.ContainsFunc(o.Tries, func(a Attempt) bool { return a.Open })
}

// emptied checks a typed key that shows 0, [] or {} in the end. It must be absent if a DELETE had to find all other writes.
func (k *keyHistory) emptied() []Violation {
	for _, del := range k.blinds {
		if del.Only != "" || del.Overwrite || del.Outcome != Acked || k.mayBeLost(del, nil) {
			continue
		}
		missed := func(w *Operation) bool {
			found := w.Kind == Put && w.Outcome == Acked && k.mustFind(del, w) && !k.mayBeLost(w, del)
			return w != del && w.Outcome != None && !found
		}
		if !slices.ContainsFunc(k.writes, missed) {
			return []Violation{k.bad(CameBack, "the key is there and empty after %v", del)}
		}
	}
	return nil
}

// wentBack checks that a session, which has seen a value gone, is not shown it again. A request with an Idempotency-Key may be
// stored twice, so its value is left out.
func (k *keyHistory) wentBack(r *Operation) (out []Violation) {
	for _, v := range r.Got {
		p := k.puts[v]
		if p == nil || p.Idempotent != "" {
			continue
		}
		for _, x := range k.reads {
			if x.Session == r.Session && x.End < r.Start && !x.Degraded && !slices.Contains(x.Got, v) && k.held(p, x) != nil {
				out = append(out, k.bad(Stale, "read again though its session had seen it gone: %v by %v after %v", p, r, x))
				break
			}
		}
	}
	return out
}
