package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Rule is a promise that a Violation broke.
type Rule string

// The rules. See the package comment.
const (
	Lost            Rule = "lost"             // an acknowledged write is gone and nothing covered it
	Vanished        Rule = "vanished"         // a value that was read is gone and nothing covered it
	Invented        Rule = "invented"         // a value was read that nobody wrote
	NotNone         Rule = "not none"         // a write that was said to have stored nothing was read
	Twice           Rule = "twice"            // one write became two siblings, or was counted twice
	CameBack        Rule = "came back"        // an overwritten or deleted value is there in the end
	Beside          Rule = "beside"           // a value was shown beside the write that replaced it
	Unread          Rule = "unread"           // a strict read missed an acknowledged strict write
	Stale           Rule = "stale"            // a read showed what a write had replaced that it had to see
	Forgotten       Rule = "forgotten"        // a read in a session missed what the session had written or read
	DotReused       Rule = "dot reused"       // one dot named two values
	Several         Rule = "several"          // an lww bucket showed more than one value
	NotLinearizable Rule = "not linearizable" // no order of a strong key's requests explains their answers
	Diverged        Rule = "diverged"         // replicas differ in the end
	HintLeft        Rule = "hint left"        // hints wait in the end
	TombstoneLeft   Rule = "tombstone left"   // a tombstone was not reaped
	Breach          Rule = "breach"           // a client was answered what no answer may be
)

// Violation is one broken promise.
type Violation struct {
	Rule Rule   `json:"rule"`
	Key  string `json:"key,omitempty"` // KeyName
	Text string `json:"text"`
}

func (v Violation) String() string {
	if v.Key == "" {
		return fmt.Sprintf("%s: %s", v.Rule, v.Text)
	}
	return fmt.Sprintf("%s: %s: %s", v.Key, v.Rule, v.Text)
}

// keyHistory is what happened to one key.
type keyHistory struct {
	name   string
	lww    bool
	puts   map[string]*Operation
	kills  map[string][]*Operation // by value: the writes whose context may cover it
	writes []*Operation
	blinds []*Operation
	reads  []*Operation
	end    *Operation // a read of all replicas, when all is over
	open   bool       // end says nothing
	empty  bool       // the end shows a typed key without names
	losses []Loss
	moved  bool      // members came and went
	copies []Replica // in the end
	quiet  []Span
	skew   time.Duration
	first  map[string]*Operation   // by Idempotency-Key: the write that was repeated
	again  map[string][]*Operation // by Idempotency-Key: repetitions of a write that was acknowledged

	overwritten bool // the key has a blind put, or a repetition of a blind write
}

// Judge returns what is wrong, sorted. The history is not changed.
func (h *History) Judge() []Violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	keys := map[string]*keyHistory{}
	of := func(name, bucket string) *keyHistory {
		k := keys[name]
		if k == nil {
			last := h.Final.Keys[name]
			k = &keyHistory{
				name: name, lww: slices.Contains(h.Options.LWW, bucket),
				end:  &Operation{Kind: Get, Key: name, Node: "all replicas, in the end", Got: last.Values, Dots: last.Dots, Outcome: Acked},
				open: last.Unknown, empty: last.Empty, puts: map[string]*Operation{}, kills: map[string][]*Operation{},
				losses: h.Losses, quiet: h.Quiet, skew: h.Options.Skew, moved: h.Options.Wiped, copies: last.Replicas,
				first: map[string]*Operation{}, again: map[string][]*Operation{},
			}
			keys[name] = k
		}
		return k
	}
	for _, o := range h.Operations {
		of(o.name(), o.Bucket).add(o)
	}
	out := slices.Clone(h.Breaches)
	for name, f := range h.Final.Keys {
		of(name, "")
		out = append(out, f.judge(name, h.Options.Reaped)...)
	}
	followed, strongReads := h.judgeFollowers(keys)
	out = slices.Concat(out, followed, h.judgeStrong(strongReads))
	for _, k := range keys {
		out = append(out, k.judge(h.Options)...)
	}
	if len(h.Final.Nodes) > 0 {
		if err := Settled(h.Final, h.Options.N); err != nil {
			out = append(out, Violation{Diverged, "", err.Error()})
		}
	}
	slices.SortFunc(out, func(a, b Violation) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Text, b.Text)) })
	return slices.Compact(out)
}

func (k *keyHistory) add(o *Operation) {
	switch {
	case o.Kind == Get:
		if o.Outcome == Acked {
			k.reads = append(k.reads, o)
		}
		return
	case o.Again:
		k.again[o.Idempotent] = append(k.again[o.Idempotent], o)
	case o.Kind == Put:
		k.puts[o.Value] = o
	}
	if o.Blind && !o.Again {
		k.blinds = append(k.blinds, o)
	}
	k.overwritten = k.overwritten || o.Blind && (o.Kind == Put || o.Again)
	if o.Idempotent != "" && !o.Again {
		k.first[o.Idempotent] = o
	}
	k.writes = append(k.writes, o)
	for _, v := range slices.Concat(o.Sure, o.Maybe) {
		if v != o.Value { // a client that has read its own value may repeat the put with the context of the read
			k.kills[v] = append(k.kills[v], o)
		}
	}
}

func (k *keyHistory) judge(opt Options) (out []Violation) {
	for _, r := range append(slices.Clone(k.reads), k.end) {
		out = append(out, k.shown(r, opt)...)
	}
	out = append(out, k.dots()...)
	if k.lww {
		return append(out, k.winners()...)
	}
	if !k.open {
		out = append(out, k.kept()...)
	}
	for _, v := range k.end.Got {
		if p := k.puts[v]; p != nil {
			if by := k.superseded(p, nil); by != nil {
				out = append(out, k.bad(CameBack, "came back: %v after %v", p, by))
			}
		}
	}
	if k.empty {
		out = append(out, k.emptied()...)
	}
	for _, r := range k.reads {
		if r.certain() {
			out = append(out, k.certainRead(r)...)
		}
		// An unacknowledged delete that a session has seen may vanish with its only copy.
		if r.Session > 0 && !r.Degraded && !opt.Wiped && len(k.losses) == 0 {
			out = append(out, k.wentBack(r)...)
		}
	}
	return out
}

// certain reports whether a read has to see some writes: see mustSee.
func (o *Operation) certain() bool { return o.Strict || o.Session > 0 && !o.Degraded }

// mustSee reports whether a read has to see a write, or what replaced it: their quorums meet, or the read's session has made the write or has
// read it. nil is the end, which sees all.
func (k *keyHistory) mustSee(r, w *Operation) bool {
	switch {
	case r == nil || r.meets(w) && w.End < r.Start:
		return true
	case r.Session == 0 || r.Degraded:
		return false
	}
	return w.Session == r.Session && w.End < r.Start || w.Kind == Put && slices.ContainsFunc(k.reads, func(x *Operation) bool {
		return x.Session == r.Session && x.End < r.Start && slices.Contains(x.Got, w.Value)
	})
}

func (k *keyHistory) bad(rule Rule, format string, args ...any) Violation {
	return Violation{rule, k.name, fmt.Sprintf(format, args...)}
}

// shown checks one answer by itself.
func (k *keyHistory) shown(r *Operation, opt Options) (out []Violation) {
	for i, v := range r.Got {
		switch p := k.puts[v]; {
		case p == nil:
			out = append(out, k.bad(Invented, "%q was never written, but read: %v", v, r))
		case p.Outcome == None:
			out = append(out, k.bad(NotNone, "a put that was said to have stored nothing was read: %v by %v", p, r))
		case slices.Contains(r.Got[:i], v):
			out = append(out, k.bad(Twice, "one put is there twice: %v in %v", p, r))
		}
	}
	if k.lww && len(r.Got) > 1 {
		out = append(out, k.bad(Several, "an lww bucket showed several values: %v", r))
	}
	for _, v := range r.Got {
		before := k.covered(k.puts[v])
		for _, s := range r.Got {
			if before[s] && s != v && !k.anew(k.puts[s], k.puts[v]) && !k.another(k.puts[s], k.puts[v], r) {
				out = append(out, k.bad(Beside, "%q was shown beside %v, which replaced it: %v", s, k.puts[v], r))
			}
		}
	}
	return out
}

// covered lists the values that a write covered for certain, and what their writes had covered.
func (k *keyHistory) covered(w *Operation) map[string]bool {
	out := map[string]bool{}
	for next := []*Operation{w}; len(next) > 0; {
		p := next[0]
		next = next[1:]
		if p == nil {
			continue
		}
		for _, s := range p.Sure {
			if !out[s] {
				out[s] = true
				next = append(next, k.puts[s])
			}
		}
	}
	return out
}

// dots checks that a dot always names the same value.
func (k *keyHistory) dots() (out []Violation) {
	names := map[string]string{}
	for _, r := range k.reads {
		for i, dot := range r.Dots {
			if i >= len(r.Got) || dot == "" {
				continue
			}
			if was, ok := names[dot]; ok && was != r.Got[i] {
				out = append(out, k.bad(DotReused, "dot %s named %q and names %q: %v", dot, was, r.Got[i], r))
			}
			names[dot] = r.Got[i]
		}
	}
	return out
}

// kept checks that what was acknowledged or read is still there, if nothing may have covered it.
func (k *keyHistory) kept() (out []Violation) {
	read := map[string]*Operation{}
	for _, r := range k.reads {
		for _, v := range r.Got {
			if k.handedOn(k.puts[v], r) {
				read[v] = r
			}
		}
	}
	mayBeGone := k.mayBeGone(nil)
	for _, v := range slices.Sorted(maps.Keys(k.puts)) {
		p := k.puts[v]
		if slices.Contains(k.end.Got, v) || mayBeGone(p) {
			continue
		}
		switch r := read[v]; {
		case k.held(p, nil) != nil:
			out = append(out, k.bad(Lost, "lost: %v; left: %q", p, k.end.Got))
		case r != nil && p.Outcome == Unknown:
			out = append(out, k.bad(Vanished, "vanished: %v, read by %v; left: %q", p, r, k.end.Got))
		}
	}
	return out
}

// handedOn reports whether what a read shows of a put goes to whoever owns the key later: see [History.Quiet].
func (k *keyHistory) handedOn(p, r *Operation) bool {
	quiet := !k.moved || slices.ContainsFunc(k.quiet, func(s Span) bool { return s.From <= r.Start && r.End <= s.To })
	return p != nil && quiet && !slices.ContainsFunc(k.losses, func(l Loss) bool { return l.At >= p.Start })
}

// held returns an acknowledgement of a write, by which a reader must see its effect: nil is the end, when every
// acknowledgement counts. That of a repetition is as good as that of the first request.
func (k *keyHistory) held(p, reader *Operation) *Operation {
	for _, o := range append([]*Operation{p}, k.again[p.Idempotent]...) {
		if o.Outcome == Acked && (reader == nil || o.Start < reader.End) && !k.mayBeLost(o, reader) && k.mustSee(reader, o) {
			return o
		}
	}
	return nil
}

// finds reports whether x only repeats a request that had been stored before w: that must change nothing. It is promised if x asks for the
// same as the first request, and the quorum that x reads meets one that had acknowledged the request by then.
func (k *keyHistory) finds(x, w *Operation) bool {
	first := k.first[x.Idempotent]
	if !x.Again || first == nil || first.Context != x.Context {
		return false
	}
	return slices.ContainsFunc(append([]*Operation{first}, k.again[x.Idempotent]...), func(o *Operation) bool {
		meets := x.meets(o) || x.Finds > 0 && o.Primaries >= x.Finds
		return o != x && meets && o.Outcome == Acked && o.End < w.Start && !k.mayBeLost(o, nil)
	})
}

// anew reports whether p may have been written once more after w.
func (k *keyHistory) anew(p, w *Operation) bool {
	if p == nil {
		return false
	}
	return slices.ContainsFunc(k.again[p.Idempotent], func(x *Operation) bool {
		return !k.finds(x, w) && x.Outcome != None && (x.Outcome == Unknown || w.Start <= x.End)
	})
}

// another reports whether what a read shows of p is another write than the one that w replaced, itself or by what it replaced: a
// repetition with a sloppy quorum may be one, and need not have been seen by them. So may one with another context, if p was sloppy: a
// strict quorum need not find p. So may a failed attempt on a node with a fast clock.
func (k *keyHistory) another(p, w, shown *Operation) bool {
	if p == nil || !k.mayOutlast(p) && !slices.ContainsFunc(k.again[p.Idempotent], func(x *Operation) bool {
		return x.Outcome != None && (!x.Strict || !p.Strict && x.Context != p.Context)
	}) {
		return false
	}
	is, replaced := shown.dotOf(p.Value), k.replacedDots(p.Value, w)
	return is != "" && len(replaced) > 0 && !slices.Contains(replaced, is)
}

// replacedDots lists the dots by which w, and the writes that it replaced for certain, had read a value, where they are known. If none of
// their contexts goes back to a read, it lists the dots that were read before w.
func (k *keyHistory) replacedDots(value string, w *Operation) (out []string) {
	contexts := []string{w.Context}
	for v := range k.covered(w) {
		if p := k.puts[v]; p != nil {
			contexts = append(contexts, p.Context)
		}
	}
	for i := 0; i < len(contexts); i++ { // the answer to a write covers the context of that write
		for _, p := range k.puts {
			if p.Answer != "" && p.Answer == contexts[i] && !slices.Contains(contexts, p.Context) {
				contexts = append(contexts, p.Context)
			}
		}
	}
	var before []string
	for _, r := range k.reads {
		switch dot := r.dotOf(value); {
		case dot == "":
		case r.Answer != "" && slices.Contains(contexts, r.Answer):
			out = append(out, dot)
		case r.End <= w.Start:
			before = append(before, dot)
		}
	}
	if len(out) == 0 {
		return before
	}
	return out
}

// mayBeLost reports whether all who had acknowledged a write may have lost it before an operation ended: nil is the end.
func (k *keyHistory) mayBeLost(w, before *Operation) bool {
	lost := 0
	for _, l := range k.losses {
		if l.At >= w.Start && (before == nil || l.At <= before.End) && (k.moved || !l.spares(w, k.copies)) {
			lost += l.of(w)
			if before != nil && before.Client == followerClient && l.PowerCut != "" {
				return true // the write may have lost its majority, and with it the entry that a follower needs
			}
		}
	}
	return lost > 0 && w.W <= lost
}

// certainRead checks a read against the writes that it has to see.
func (k *keyHistory) certainRead(r *Operation) (out []Violation) {
	mayBeGone := k.mayBeGone(r)
	for _, p := range k.puts {
		if slices.Contains(r.Got, p.Value) || mayBeGone(p) || k.held(p, r) == nil {
			continue
		}
		if r.Strict {
			out = append(out, k.bad(Unread, "unread: %v by %v", p, r))
		} else {
			out = append(out, k.bad(Forgotten, "forgotten: %v by %v", p, r))
		}
	}
	for _, v := range r.Got {
		if p := k.puts[v]; p != nil {
			if by := k.superseded(p, r); by != nil {
				out = append(out, k.bad(Stale, "read though replaced: %v after %v by %v", p, by, r))
			}
		}
	}
	return out
}

// maySupersede reports whether some write could have replaced p rightly, as a reader saw it: nil is the end.
func (k *keyHistory) maySupersede(p, reader *Operation) bool {
	could := func(w *Operation) bool { return w.mayPrecede(reader) }
	return slices.ContainsFunc(k.kills[p.Value], could) || slices.ContainsFunc(k.blinds, func(w *Operation) bool {
		return could(w) && w.aimsAt(p) && (w.mayComeLater() || p.Start < w.End)
	})
}

// superseded returns a write that has replaced p for certain, as a reader must see it: nil is the end.
func (k *keyHistory) superseded(p, reader *Operation) *Operation {
	for _, w := range k.kills[p.Value] {
		if slices.Contains(w.Sure, p.Value) && k.hides(w, p, reader) {
			return w
		}
	}
	for _, w := range k.blinds {
		if k.overwrites(w, p) && k.hides(w, p, reader) {
			return w
		}
	}
	return nil
}

// overwrites reports whether the blind write w had to find p, and to replace it.
func (k *keyHistory) overwrites(w, p *Operation) bool {
	return w.aimsAt(p) && k.mustFind(w, p) && p.Outcome == Acked && !k.mayBeLost(p, w) && !k.mayOutlast(p)
}

// hides reports whether a reader must not show p, given that w has replaced p. The reader nil is the end.
func (k *keyHistory) hides(w, p, reader *Operation) bool {
	return !k.anew(p, w) && !k.another(p, w, cmp.Or(reader, k.end)) && w.Outcome == Acked && !k.mayBeLost(w, reader) && k.mustSee(reader, w)
}
