package checker

import "slices"

// winners checks an lww bucket. A write may be gone if another one replaced it or may have had a higher stamp, and the bucket
// shows that one, or nothing if that one was a delete.
func (k *keyHistory) winners() (out []Violation) {
	for _, v := range k.end.Got {
		p := k.puts[v]
		for _, w := range k.kills[v] {
			if p != nil && w.Outcome == Acked && slices.Contains(w.Sure, v) && k.earlier(p, w) && !k.anew(p, w) && !k.mayBeLost(w, nil) {
				out = append(out, k.bad(CameBack, "came back: %v after %v", p, w))
			}
		}
	}
	if !k.open && len(out) == 0 {
		out = append(out, k.beaten(k.end, nil)...)
	}
	for _, r := range k.reads {
		if r.certain() {
			out = append(out, k.beaten(r, r)...)
		}
	}
	return out
}

// beaten finds a write that a read must show, and that nothing the read shows can have beaten. reader is nil in the end.
func (k *keyHistory) beaten(r, reader *Operation) []Violation {
	for _, w := range k.writes {
		if w.Again || k.held(w, reader) == nil || w.Kind == Put && slices.Contains(r.Got, w.Value) || k.mayHaveWon(w, r, reader) {
			continue
		}
		switch {
		case reader != nil && len(r.Got) > 0:
			return []Violation{k.bad(Stale, "an older value was read: %v by %v", w, r)}
		case reader != nil && w.Kind == Put:
			return []Violation{k.bad(Unread, "unread: %v by %v", w, r)}
		case len(r.Got) > 0:
			return []Violation{k.bad(Lost, "lost: an older value won: %v; left: %q", w, r.Got)}
		case w.Kind == Put:
			return []Violation{k.bad(Lost, "lost: no value won, though no delete can have: %v", w)}
		}
	}
	return k.outlived(r, reader)
}

// mayHaveWon reports whether a write that fits what a read shows may have replaced w, or had a higher stamp.
func (k *keyHistory) mayHaveWon(w, r, reader *Operation) bool {
	return slices.ContainsFunc(k.writes, func(x *Operation) bool {
		fits := x.Kind == Delete && len(r.Got) == 0 || x.Kind == Put && slices.Contains(r.Got, x.Value)
		return x != w && fits && !k.finds(x, w) && x.Outcome != None && (reader == nil || x.Start <= reader.End) && !k.earlier(x, w)
	})
}

// earlier reports whether a write cannot have beaten another one: the other one replaced it, or began after it was over, by more
// than the clocks differ. One whose client was not told may still come. A request with an Idempotency-Key may have reached several
// nodes, each of which stamped a copy by its own clock. A client that has seen one copy may be beaten by another copy.
func (k *keyHistory) earlier(x, w *Operation) bool {
	replaced := x.Answer != "" && x.Answer == w.Context || x.Kind == Put && slices.Contains(w.Sure, x.Value)
	return replaced && x.Idempotent == "" || x.Outcome == Acked && x.End+k.skew < w.Start
}
