package checker

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The rules for followers of a bucket.
const (
	Behind      Rule = "behind"       // a follower's copy differs from what a read shows in the end
	Incomplete  Rule = "incomplete"   // after a complete page, a follower lacks a write that a majority held
	StartedOver Rule = "started over" // a follower was told to start over, although nothing had ended its cursor
)

// Page is an answer to the follower of a bucket. A bucket has at most one follower.
type Page struct {
	Bucket string        `json:"bucket"`
	Node   string        `json:"node"`
	Region string        `json:"region,omitempty"` // of the node; empty without regions, and in a strong bucket
	Start  time.Duration `json:"start"`
	End    time.Duration `json:"end"`
	Events []Event       `json:"events,omitempty"`

	First     bool   `json:"first,omitempty"` // the request had no cursor, so the follower's copy was empty
	Complete  bool   `json:"complete,omitempty"`
	Last      bool   `json:"last,omitempty"`       // a complete page after the final reads
	StartOver string `json:"start_over,omitempty"` // the reason of a 410
}

// Event is the state of a key in a Page.
type Event struct {
	Key    string   `json:"key"`
	Found  bool     `json:"found,omitempty"`
	Got    []string `json:"got,omitempty"` // as in Operation
	Dots   []string `json:"dots,omitempty"`
	Expiry bool     `json:"expiry,omitempty"` // the value expires
	// Strong is the state of a key of a strong bucket; nil in other buckets.
	Strong *StrongSeen `json:"strong,omitempty"`
}

// Break is something that may end cursors. It takes effect at some time of its span.
type Break struct {
	Span
	// Losses is 1 for a member that is gone. It is 2 for what ends a cursor by itself, such as a log that begins anew.
	Losses int    `json:"losses"`
	What   string `json:"what"`
}

// RecordPage adds a page, which must not be changed afterwards.
func (h *History) RecordPage(p *Page) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Pages = append(h.Pages, p)
}

// AddBreak adds a break.
func (h *History) AddBreak(b Break) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Breaks = append(h.Breaks, b)
}

// holding is a state of a key in a follower's copy, from one event of the key to the next.
type holding struct {
	Event
	from     *Page // that brought the state; for a key without an event, the first page
	told     bool  // there was an event
	complete *Page // the latest complete page after which the follower had the state; nil: none
}

// holdings replays the pages, and returns all states that the followers have held of the named keys and of those in events.
func (h *History) holdings(names map[string]bool) map[string][]holding {
	pages := map[string][]*Page{}
	for _, p := range h.Pages {
		pages[p.Bucket] = append(pages[p.Bucket], p)
		for _, e := range p.Events {
			names[KeyName(p.Bucket, e.Key)] = true
		}
	}
	out := map[string][]holding{}
	for bucket, pages := range pages {
		var complete *Page
		held := map[string]holding{}
		end := func(name string) {
			x, ok := held[name]
			if complete != nil && ok && complete.Start >= x.from.Start {
				x.complete = complete
			}
			if x.told || x.complete != nil {
				out[name] = append(out[name], x)
			}
		}
		for _, p := range pages {
			if p.First {
				for name := range names {
					if strings.HasPrefix(name, KeyName(bucket, "")) {
						end(name)
						held[name] = holding{from: p}
					}
				}
				complete = nil
			}
			for _, e := range p.Events {
				name := KeyName(bucket, e.Key)
				end(name)
				held[name] = holding{Event: e, from: p, told: true}
			}
			if p.Complete {
				complete = p
			}
		}
		for name := range held {
			end(name)
		}
	}
	return out
}

// judgeFollowers checks the followers of all but strong buckets. For those it returns their states as reads.
func (h *History) judgeFollowers(keys map[string]*keyHistory) (out []Violation, strongReads []*StrongOp) {
	names, strong := map[string]bool{}, map[string]bool{}
	for name := range keys {
		names[name] = true
	}
	for _, o := range h.Strong {
		names[o.Key], strong[o.Key] = true, true
	}
	for name, states := range h.holdings(names) {
		for _, x := range states {
			switch k := keys[name]; {
			case strong[name] || x.Strong != nil:
				strongReads = append(strongReads, x.strongReads(name)...)
			case k != nil:
				out = append(out, k.followed(x, h.Options)...)
			case x.Found:
				out = append(out, Violation{Invented, name, fmt.Sprintf("a follower got a key that nobody wrote: %q", x.Got)})
			}
		}
	}
	return append(out, h.needlessStarts()...), strongReads
}

// strongReads returns the reads that must be linearizable: that of the event, and the copy after a complete page. An expiry is
// reported late, so a value that expires may be out of date then.
func (x holding) strongReads(name string) (reads []*StrongOp) {
	add := func(p *Page) {
		o := &StrongOp{Key: name, Client: followerClient, Kind: Get, Begin: p.Start, End: p.End}
		if x.Strong != nil {
			o.StrongSeen = *x.Strong
		}
		reads = append(reads, o)
	}
	if x.told {
		add(x.from)
	}
	if x.complete != nil && !x.Expiry {
		add(x.complete)
	}
	return reads
}

// followerClient stands for a follower where operations name their client.
const followerClient = -1

// asRead returns the state as a read by a majority during a page.
func (x holding) asRead(name string, p *Page) *Operation {
	return &Operation{
		Kind: Get, Client: followerClient, Key: name, Node: p.Node, Region: p.Region, Start: p.Start, End: p.End,
		Outcome: Acked, Strict: true, Got: x.Got, Dots: x.Dots,
	}
}

// followed checks one state of a key in a follower's copy.
func (k *keyHistory) followed(x holding, opt Options) (out []Violation) {
	if x.told {
		r := x.asRead(k.name, x.from)
		out = append(k.shown(r, opt), k.missed(r)...)
	}
	if x.complete == nil || len(out) > 0 {
		return out
	}
	for _, v := range k.missed(x.asRead(k.name, x.complete)) {
		out = append(out, k.bad(Incomplete, "the follower has the key as of %v; %s", x.from.End, v.Text))
	}
	if x.complete.Last && !k.open && !k.mayEndWith(x) {
		out = append(out, k.bad(Behind, "the follower has %q (found %v) since %v; a read shows %q", x.Got, x.Found, x.from.End, k.end.Got))
	}
	return out
}

// missed returns the writes that a read had to see, and has not.
func (k *keyHistory) missed(r *Operation) []Violation {
	if k.lww {
		return k.beaten(r, r)
	}
	return k.certainRead(r)
}

// mayEndWith reports whether a follower's last state is the final one, or differs only by writes that were lost with all copies.
func (k *keyHistory) mayEndWith(x holding) bool {
	gone := slices.DeleteFunc(slices.Clone(k.writes), func(w *Operation) bool { return w.Start > x.from.End || !k.mayVanish(w) })
	surplus := map[string]int{}
	for _, v := range x.Got {
		surplus[v]++
	}
	for _, v := range k.end.Got {
		surplus[v]--
	}
	for v, n := range surplus {
		p := k.puts[v]
		wrote := func(w *Operation) bool { return w.Kind == Put && w.Value == v }
		hid := func(w *Operation) bool { return k.lww || w.Blind && w.aimsAt(p) || slices.Contains(k.kills[v], w) }
		switch {
		case n == 0:
		case p == nil, n > 0 && !slices.ContainsFunc(gone, wrote):
			return false
		case n < 0 && (p.Start > x.from.End || !slices.ContainsFunc(gone, hid)):
			return false
		}
	}
	return x.Found == (len(k.end.Got) > 0 || k.empty) || len(gone) > 0
}

// mayVanish reports whether a write, or one attempt of it, may have been read and then lost with all its copies.
func (k *keyHistory) mayVanish(w *Operation) bool {
	unfinished := w.Outcome == Unknown || w.Attempts > 1 || w.Hedged || w.Idempotent != ""
	lost := slices.ContainsFunc(k.losses, func(l Loss) bool { return l.At >= w.Start })
	return w.Outcome != None && (k.mayBeLost(w, nil) || unfinished && (k.moved || lost))
}

// needlessStarts returns each 410 that neither a move to another region nor two losses since the last complete page explain.
func (h *History) needlessStarts() (out []Violation) {
	type cursor struct {
		region   string
		complete time.Duration
	}
	cursors := map[string]cursor{}
	for _, p := range h.Pages {
		c := cursors[p.Bucket]
		switch {
		case p.StartOver != "":
			losses, what := 0, []string{}
			for _, b := range h.Breaks {
				if b.To >= c.complete && b.From <= p.End {
					losses, what = losses+b.Losses, append(what, b.What)
				}
			}
			if losses < 2 && p.Region == c.region {
				text := fmt.Sprintf("by %s at %v: %s; since the complete page at %v only: %q", p.Node, p.End, p.StartOver, c.complete, what)
				out = append(out, Violation{StartedOver, p.Bucket, text})
			}
		case p.First:
			c = cursor{region: p.Region}
		}
		if p.Complete {
			c.complete = p.Start
		}
		cursors[p.Bucket] = c
	}
	return out
}
